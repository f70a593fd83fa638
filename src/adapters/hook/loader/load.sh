# shellcheck shell=sh disable=SC2317,SC2329
# Puts the password arguments in place of their placeholders.
for conclave_word do
  shift
  case $conclave_word in
  CONCLAVE_HIDDEN_1) conclave_word=$CONCLAVE_HIDDEN_1 ;;
  CONCLAVE_HIDDEN_2) conclave_word=$CONCLAVE_HIDDEN_2 ;;
  esac
  set -- "$@" "$conclave_word"
done
unset conclave_word

# Runs a command with the placeholders in place of the password arguments.
conclave_hidden() {
  for conclave_word do
    shift
    case $conclave_word in
    '') ;;
    "${CONCLAVE_HIDDEN_1-}") conclave_word=CONCLAVE_HIDDEN_1 ;;
    "${CONCLAVE_HIDDEN_2-}") conclave_word=CONCLAVE_HIDDEN_2 ;;
    esac
    set -- "$@" "$conclave_word"
  done
  "$@"
}
