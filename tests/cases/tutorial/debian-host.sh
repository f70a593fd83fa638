#!/bin/bash
# Boots a lab host from the root of debian-root.sh, with Debian's own units. The host's changes stay in /srv over a reboot.
# It runs as the first process of new mount and process-id namespaces.
#
#   debian-host.sh LAB_FOLDER ROOT
set -euo pipefail
lab=$1 lower=$2 host=$(hostname) root=/run/root

mkdir -p /srv/root/{upper,work} $root
mount -t overlay overlay -o "lowerdir=$lower,upperdir=/srv/root/upper,workdir=/srv/root/work" $root
cp /etc/hosts $root/etc/hosts
echo "$host" >$root/etc/hostname
sed -i 's/^hosts:.*/hosts: files/' $root/etc/nsswitch.conf
install -m 600 "$lab/hosts/$host/ssh_host_key" $root/etc/ssh/lab_host_key
if [ ! -e $root/root/.ssh/id_ed25519 ]; then
    install -D -m 600 "$lab/ssh/client_key" $root/root/.ssh/id_ed25519
    cp "$lab/ssh/client_key.pub" $root/root/.ssh/authorized_keys
    cp "$lab/ssh/known_hosts" $root/root/.ssh/known_hosts
    tr -d - </proc/sys/kernel/random/uuid >$root/etc/machine-id
fi
printf '%s\n' 'HostKey /etc/ssh/lab_host_key' 'UsePAM no' >$root/etc/ssh/sshd_config.d/lab.conf
# Debian 12's sshd lacks this option.
! grep -qi PerSourcePenalties $root/usr/sbin/sshd || echo 'PerSourcePenalties no' >>$root/etc/ssh/sshd_config.d/lab.conf
# These units would change the machine's kernel or reach for a mirror.
for unit in systemd-{sysctl,binfmt,modules-load,firstboot,networkd,networkd-wait-online}.service {apt-daily,apt-daily-upgrade,fstrim,logrotate}.timer \
    console-getty.service getty.target; do
    ln -sf /dev/null "$root/etc/systemd/system/$unit"
done
# A reboot takes the VIP.
ip -o -4 address show to 10.77.200.100 | while read -r _ link _ address _; do ip address del "$address" dev "$link"; done

mount --bind /srv $root/srv
# The other releases of MySQL lie beside the root.
mount --mkdir --bind -o ro "${lower%/*}" "$root${lower%/*}"
# A lab that can age has a library for the clocks.
if [ -d "$lab/clock" ]; then
    mount --mkdir --bind "$lab/clock" $root/opt/clock
    echo /opt/clock/libage.so >$root/etc/ld.so.preload
fi
mount -t proc proc $root/proc
mount -t sysfs -o ro sysfs $root/sys
mount -t tmpfs -o mode=755 tmpfs $root/dev
for device in null zero full random urandom tty; do cp -a /dev/$device $root/dev/; done
mkdir $root/dev/pts
mount -t devpts -o newinstance,ptmxmode=666 devpts $root/dev/pts
ln -s pts/ptmx $root/dev/ptmx

# Each host's systemd gets a control group of its own, or it would stop the units of the others.
mount -t cgroup2 cgroup2 $root/sys/fs/cgroup
group=$root/sys/fs/cgroup/conclave-lab-$host
[ ! -d "$group" ] || find "$group" -depth -type d -delete
mkdir "$group"
echo $$ >"$group/cgroup.procs"
umount $root/sys/fs/cgroup
cd $root
pivot_root . mnt
hash -r
umount --lazy /mnt
exec env -i container=lxc /usr/bin/unshare --cgroup /bin/sh -c '/bin/mount -t cgroup2 cgroup2 /sys/fs/cgroup &&
    exec /lib/systemd/systemd --system --unit=multi-user.target --show-status=no'
