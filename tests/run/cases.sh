# shellcheck shell=bash disable=SC2154
# Plays the cases on real servers. Sourced by tests/run.sh, which sets $work, $tier and $lanes.

# listed_cases first|rest: that part of tests/cases.txt as "PROGRAM TEST". Debian has no MySQL 5.7, so its cases need micromamba.
listed_cases() {
    if [ "$1" = first ]; then
        awk '!/^#/ && / first$/ { print $1, $2 }' tests/cases.txt
        return
    fi
    local left_out='^$'
    if ! command -v micromamba >/dev/null && [ -z "${CONCLAVE_SKIP_NOTHING:-}" ]; then
        say "skipping the cases on MySQL 5.7: install micromamba to play them" >&2
        left_out+='|five_seven'
    fi
    if ! has_commit "$last_release" && [ -z "${CONCLAVE_SKIP_NOTHING:-}" ]; then
        say "skipping the upgrade: it needs a clone with the whole history" >&2
        left_out+='|cases::upgrade::'
    fi
    awk -v left_out="$left_out" '!/^#/ && !/ first$/ && NF && $2 !~ left_out { print $1, $2 }' tests/cases.txt
}

# "PROGRAM TEST" for each case of the programs that were built.
every_case() {
    local name
    for name in $(names | grep -E "$case_programs"); do
        within "$name" {} --list | sed -n "s|^\(.*\): test$|$name \1|p"
    done | grep -v ' cases::adapters::inside$'
}

# plan [TIER]: turns lines of "PROGRAM TEST" into the runs of a tier.
plan() { awk -v tier="${1:-$tier}" -f tests/run/plan.awk tests/plan.txt -; }

# one_case PROGRAM TEST [VARIABLE=VALUE...]: the lab's files are in memory, in a mount that ends with the case.
one_case() {
    # shellcheck disable=SC2016
    local in_memory='mkdir -p "$0" && mount -t tmpfs -o mode=755 lab "$0" && exec "$@"' variable variables=()
    within "$1" {} --list --exact "$2" | grep ': test$' >/dev/null || {
        echo "$1 has no test $2"
        return 1
    }
    for variable in "${@:3}"; do
        [[ ! $variable =~ $released_variable ]] || variable=CONCLAVE_BEFORE=$(released_program "${BASH_REMATCH[1]}")
        variables+=("$variable")
    done
    within "$1" as_root env "${variables[@]}" unshare --mount sh -c "$in_memory" /var/tmp/conclave-lab \
        timeout "$case_limit" {} --exact "$2" --include-ignored
}

# play_lane LANE...: plays each run of these kinds in $work/runs that no other lane has taken.
play_lane() {
    local kind words
    for kind; do
        while read -r -a words; do
            mkdir "$work/taken-${words[0]}" 2>/dev/null || continue
            record "${words[*]:2}" one_case "${words[@]:1}"
        done < <(grep -n "^$kind " "$work/runs")
    done
}

# play_lanes KIND [FIRST_KIND]: all lanes play the runs of a kind. One lane first plays those of FIRST_KIND.
# Each lane is a background job, so a signal reaches this shell at once.
play_lanes() {
    local lane running=()
    play_lane "${@:2}" "$1" &
    running+=($!)
    for ((lane = 2; lane <= lanes; lane++)); do
        play_lane "$1" &
        running+=($!)
    done
    for lane in "${running[@]}"; do wait "$lane"; done
}

# Plays $work/runs. The upgrades come late, so the build of the released programs delays no other result.
play_runs() {
    say "$(wc -l <"$work/runs") runs on real servers, $lanes at a time"
    play_lanes any systemd
    build_released
    play_lanes upgrade
    lanes=1 play_lanes alone
}
