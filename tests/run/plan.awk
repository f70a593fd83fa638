# Applies tests/plan.txt to lines of "PROGRAM TEST". Prints "LANE PROGRAM TEST [VARIABLE=VALUE]" for each run.
#
#   awk -v tier=TIER -f tests/run/plan.awk tests/plan.txt -
#
# LANE is "any", "systemd", "upgrade" or "alone".

BEGIN {
    variable["mysql"] = "CONCLAVE_LAB_MYSQL"
    variable["mariadb"] = "CONCLAVE_LAB_MARIADB"
    variable["before"] = "CONCLAVE_BEFORE"
}

function refuse(why) {
    print "tests/plan.txt: " why >"/dev/stderr"
    has_failed = 1
    exit 2
}

# A case keeps its release when other cases are added.
function hash(text, at, sum) {
    for (at = 1; at <= length(text); at++)
        sum = (sum * 31 + index("abcdefghijklmnopqrstuvwxyz_", substr(text, at, 1))) % 1000003
    return sum
}

NR == FNR {
    if (/^#/ || !NF) next
    if (NF < 2 || $1 !~ /^((mysql|mariadb|before)=.+|own|each|systemd|alone|soak|sweep)$/)
        refuse("line " FNR " needs a known property and a regular expression")
    property[++rules] = $1
    pattern[rules] = substr($0, length($1) + 2)
    next
}

{
    split("", is)
    for (rule = 1; rule <= rules; rule++) {
        if ($0 !~ pattern[rule]) continue
        is[property[rule]] = is_used[rule] = 1
        if (property[rule] ~ /=|^own$/) split(property[rule], servers, "=")
    }
    if (tier == "full" && is["soak"] || tier == "soak" && !is["soak"] && !is["sweep"]) next
    run = (is["alone"] ? "alone" : is["systemd"] ? "systemd" : servers[1] == "before" ? "upgrade" : "any") " " $0
    if (tier == "soak" && is["sweep"]) run = run " ROUNDS=8"
    name = variable[servers[1]]
    count = split(servers[2], releases, ",")
    if (!count) print run
    else if (tier != "full") print run, name "=" (ENVIRON[name] != "" ? ENVIRON[name] : releases[1])
    else if (!is["each"]) print run, name "=" releases[hash($2) % count + 1]
    else for (at = 1; at <= count; at++) print run, name "=" releases[at]
}

END {
    if (has_failed) exit 2
    for (rule = 1; tier == "full" && rule <= rules; rule++)
        if (!is_used[rule]) refuse("no case matches " pattern[rule])
}
