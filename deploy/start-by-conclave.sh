#!/bin/sh
# Gives a MariaDB that may be a replaced primary the options with which it commits nothing by itself. MariaDB has no
# super_read_only, so events and an init_file write through read_only. The command line overrides every option file.
#
# Usage: start-by-conclave.sh ACTION [--defaults-file=FILE ...]
#   options   prints those options, one in each line
#   check     fails if the server could commit without them
#   FILE      writes them to this EnvironmentFile, if the server was the primary or the managers start it. systemd runs this.
action=$1
shift
site=$(my_print_defaults "$@" --mysqld 2>/dev/null)
last() { printf '%s\n' "$site" | sed -nE "s/^--(loose[-_])?$1(=|\$)/=/p" | tail -n 1; }
init_file=$(last 'init[-_]file')
init_file=${init_file#=}

# The file may run if it only sets global variables and configures the performance schema.
is_harmless() {
    case $init_file in '') return 0 ;; [!/]* | *[!A-Za-z0-9_./-]*) return 1 ;; esac
    [ -r "$init_file" ] || return 1
    statements=$(grep -avE '^[[:space:]]*(#|--)' "$init_file" | tr '\n\t\r;' '   \n')
    ! printf '%s\n' "$statements" | grep -aqviE '^ *($|set +(global |@@global\.)|update +performance_schema\.)' &&
        ! printf '%s\n' "$statements" | grep -aqiE '[^_]read_only|event_scheduler|semi_sync'
}

# The managers' check of the option files skips the words from the first option to the last one.
options() {
    echo --loose-started-by-conclave
    case ${MYSQLD_OPTS:-} in
    *--init[-_]file=*) ;;
    *) if is_harmless; then echo "--init-file=$init_file"; else echo --init-file=; fi ;;
    esac
    printf '%s\n' --read-only=ON --skip-slave-start --event-scheduler=OFF
}

case $action in
options) options ;;
check)
    is_harmless || { echo "its init_file $init_file may commit"; exit 1; }
    ! last 'event[-_]scheduler' | grep -qixE '=(on|1|true|original)?' || { echo "its option file starts the event scheduler"; exit 1; }
    ;;
*)
    [ -e "${0%/*}/primary-by-conclave" ] || [ -e "${0%/*}/start-by-conclave.due" ] || exit 0
    is_harmless || echo "This start skips $init_file, because the server may be a replaced primary."
    own=$(printf %s "${MYSQLD_OPTS:-}" | sed 's/--loose-started-by-conclave.*//; s/["\\$`]/\\&/g')
    umask 077
    printf 'MYSQLD_OPTS="%s %s"\n' "$own" "$(options | paste -sd ' ')" >"$action"
    ;;
esac
