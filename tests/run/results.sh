# shellcheck shell=bash disable=SC2154
# Records results in the folder $results. Sourced by tests/run.sh.
#
#   list        "VERDICT PASSED FAILED SECONDS TITLE", separated by tabs, for each test program or case that has ended
#   HASH.log    the output of a failure
#   sources     the sources of a run of `full` that has not ended

log_of() { echo "$results/$(md5sum <<<"$1" | cut -c 1-12).log"; }

# record TITLE COMMAND...: runs COMMAND unless TITLE has a result. Prints one line about it, and its output if it fails.
record() {
    local log began=$SECONDS verdict=ok counts
    ! cut -f 5 "$results/list" | grep -xF -- "$1" >/dev/null || return 0
    log=$(log_of "$1")
    "${@:2}" >"$log" 2>&1 || verdict=FAILED
    counts=$(sed -nE 's/^test result: .* ([0-9]+) passed; ([0-9]+) failed;.*/\1 \2/p' "$log" | tail -n 1)
    if [ "$verdict" = FAILED ]; then
        tail -n 400 "$log" | cut -c 1-1000
        [[ $counts =~ \ [1-9] ]] || counts="0 1"
    else
        rm "$log"
    fi
    counts=${counts:-1 0}
    printf '%s\t%s\t%s\t%s\t%s\n' "$verdict" "${counts% *}" "${counts#* }" $((SECONDS - began)) "$1" >>"$results/list"
    printf '%-6s %4d s  %s\n' "$verdict" $((SECONDS - began)) "$1"
}

# open_results SOURCES KEEPS_PASSED: goes on with an interrupted run of the same sources, or begins a new run.
open_results() {
    mkdir -p "$results"
    touch "$results/list"
    if [ -n "$2" ]; then
        sed -i '/^ok/!d' "$results/list"
        say "keeping $(wc -l <"$results/list") passed results of the last run, which may be of other sources"
    elif [ "$(cat "$results/sources" 2>/dev/null)" = "$1" ]; then
        say "going on with the interrupted run, after $(wc -l <"$results/list") results"
    else
        rm -f "$results"/*.log
        : >"$results/list"
    fi
    echo "$1" >"$results/sources"
}

conclude() {
    local title
    rm -f "$results/sources"
    [ -s "$results/list" ] || refuse "no test was selected"
    ! grep -q ^FAILED "$results/list" || say "failures"
    awk -F'\t' '$1 == "FAILED" { print $5 }' "$results/list" | while IFS= read -r title; do
        echo "$title"
        grep -a -m 3 -A 2 'panicked at' "$(log_of "$title")" | cut -c 1-600 | sed 's/^/    /' || true
        [ "$tier" != full ] || echo "    output: $(log_of "$title")"
    done
    say "end"
    awk '{ passed += $2; failed += $3 } END { print passed " passed, " failed " failed"; exit failed > 0 }' "$results/list"
}
