# shellcheck shell=sh disable=SC2154
ocf validate-all 'timeout 15'
case $? in 0|3) ocf monitor 'timeout 15' ;; *) false ;; esac
case $? in 0|7) ;; *) echo "address_agent $address fails: $said" ;; esac
