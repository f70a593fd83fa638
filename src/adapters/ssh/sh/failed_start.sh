# shellcheck shell=sh disable=SC2154,SC1007
# error_logs WORDS: prints the files that may be the error log of a mysqld with this command line. No program of the server runs here.
error_logs() {
  named=$(echo "$1" | grep -oE -- '--defaults-(extra-)?file=[^ ;]+' | cut -d= -f2-)
  suffix=$(echo "$1" | sed -n 's/.*--defaults-group-suffix=\([^ ;]*\).*/\1/p')
  case $1 in *--defaults-file=*) ;; *) named="/etc/my.cnf /etc/mysql/my.cnf $named" ;; esac
  {
    for option_file in $named; do print_options "$option_file" 3; done 2>/dev/null
    echo "[mysqld]"
    echo "$1" | tr ' ' '\n' | sed -n 's/^--//p'
  } | awk -v suffix="$suffix" -v folder="${data_dir:-/var/lib/mysql}" -v host="$(uname -n)" '
    function value() { sub(/^[^=]*=[ \t"\047]*/, ""); sub(/[ \t"\047\r]*(#.*)?$/, ""); return $0 }
    /^[ \t]*\[/ { gsub(/[][ \t\r]/, ""); is_read = $0 ~ ("^(server|mysqld|mariadbd?)(_safe|-safe|-[0-9.]+)?(" (suffix ? suffix : "none") ")?$") }
    is_read && /^[ \t]*(loose[-_])?log[-_]error[ \t]*=/ { path = value() }
    is_read && /^[ \t]*datadir[ \t]*=/ { folder = value() }
    END { if (path == "") path = host; if (path !~ /^\//) path = folder "/" path; print path; print path ".err" }'
}

# print_options FILE DEPTH: prints an option file, and then those that it includes.
print_options() (
  [ -f "$1" ] && [ "$2" -gt 0 ] && cat -- "$1" && echo || exit 0
  sed -nE 's/^[[:space:]]*!include(dir)?[[:space:]]+//p' "$1" | while read -r path; do
    for it in "$path" "${path%/}"/*.cnf; do print_options "$it" $(($2 - 1)); done
  done
)

# newer_lines SECONDS: keeps the errors, starts and ends of mysqld from that time on. MySQL writes the time in one word, MariaDB in two.
newer_lines() {
  grep -aE '\[ERROR\]|starting as process|Starting MariaDB|ready for connections' | tail -n 200 | tac | while IFS= read -r line; do
    case $line in [0-9]*) [ "$(date -d "$(echo "$line" | awk '{ print $1 ~ /T/ ? $1 : $1 " " $2 }')" +%s 2>/dev/null || echo "$1")" -ge "$1" ] || break ;; esac
    printf '%s\n' "$line"
  done | tac
}

# first_error ENDED: prints the first error of the last start that has aborted. With ENDED, that of an unfinished start comes first.
# The value of an option that may be a secret is left out.
first_error() {
  awk -v has_ended="$1" '
    /starting as process|Starting MariaDB/ { first = "" }
    /ready for connections/ { first = aborted = ""; has_ended = "" }
    /\[ERROR\]/ && first == "" { first = $0 }
    /\[ERROR\].* Aborting/ { aborted = first; first = "" }
    END { if (has_ended != "" && first != "") print first; else if (aborted != "") print aborted }' |
    sed -E "s/^.*\[ERROR\] /[ERROR] /; s/((pass|pwd|secret|token)[[:alnum:]_-]*=)[^']*/\1.../I" | cut -c 1-300
}

# logged WORDS SECONDS: prints those lines of the error log of a mysqld with this command line.
logged() {
  error_logs "$1" | while IFS= read -r path; do [ ! -f "$path" ] || { tail -c 1000000 -- "$path"; break; }; done | newer_lines "$2"
}

# failed_start: prints why the last start of the unit $id has failed. It fails if that start has not.
failed_start() {
  active= phase= result= tried=0 ready=0 code= status= exec_start=
  while IFS='=' read -r key value; do
    case $key in
      ActiveState) active=$value ;; SubState) phase=$value ;; Result) result=$value ;; ExecStart) exec_start=$value ;;
      ConditionTimestampMonotonic) tried=$value ;; ActiveEnterTimestampMonotonic) ready=$value ;;
      ExecMainCode) code=$value ;; ExecMainStatus) status=$value ;;
    esac
  done <<END
$(timeout 5 systemctl show -- "$id" 2>/dev/null)
END
  read -r uptime _ </proc/uptime
  age=$((${uptime%.*} - tried / 1000000)) ended=
  # mysqld gives a start up with status 1. A unit that systemd restarts at once is seldom seen between two starts.
  case $active/$phase in
    failed/* | */auto-restart*) ended=1; [ "$ready" -lt "$tried" ] || [ "$code/$status" = 1/1 ] || return 1 ;;
    active/* | activating/*) [ "$age" -le 10 ] || return 1 ;;
    *) return 1 ;;
  esac
  since=$(($(date +%s) - age - 10))
  error=$(logged "$exec_start" "$since" | first_error "$ended")
  [ -n "$error" ] ||
    error=$(timeout 5 journalctl --quiet --output cat --since "@$since" --unit "$id" 2>/dev/null | newer_lines 0 | first_error "$ended")
  # A fence ends a start with a signal.
  [ -n "$error" ] || [ -z "$ended" ] || [ "$result" = signal ] || error="systemd reports $result for $id, and mysqld has logged no error"
  [ -n "$error" ] && echo "$no_start$error"
}
