# shellcheck shell=sh
# Prints "refuses ed25519" if sshd takes no Ed25519 key of a user. RHEL 8 passes its policy on sshd's command line, so sshd -T misses it.
PATH=$PATH:/usr/sbin:/sbin
types=$(sshd -T -C user=root,host=manager,addr=192.0.2.1 2>/dev/null | grep -E '^pubkeyaccepted(algorithms|keytypes) ')
case $types in '' | *[\ ,]ssh-ed25519 | *[\ ,]ssh-ed25519,*) ;; *) echo "refuses ed25519" ;; esac
! grep -qsx 1 /proc/sys/crypto/fips_enabled || echo "refuses ed25519"
! grep -qs '^FIPS' /etc/crypto-policies/state/current || echo "refuses ed25519"
