# shellcheck shell=sh disable=SC2034
cnf_blanks=$(printf '= \t\r')
# read_auto_cnf FOLDER: sets $cnf_uuid to the server_uuid that mysqld would read there, and $cnf_former to the one before its change.
# mysqld reads auto.cnf as an option file. The function starts no process, because a fence calls it while clients wait.
read_auto_cnf() {
  cnf_uuid='' cnf_former='' cnf_key=''
  while IFS=$cnf_blanks read -r cnf_key cnf_value cnf_more _ || [ -n "$cnf_key" ]; do
    case $cnf_key in
    server[-_]uuid) cnf_value=${cnf_value%%#*}; cnf_value=${cnf_value#[\"\']}; cnf_uuid=${cnf_value%[\"\']} ;;
    '#former') cnf_former=$cnf_more ;;
    esac
  done 2>/dev/null <"$1/auto.cnf"
}
# has_uuid FOLDER UUID
has_uuid() { read_auto_cnf "$1"; [ -n "$2" ] && [ "$cnf_uuid" = "$2" ]; }
# has_or_had_uuid FOLDER UUID
has_or_had_uuid() { has_uuid "$1" "$2" || { [ -n "$2" ] && [ "$cnf_former" = "$2" ]; }; }
