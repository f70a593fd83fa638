# shellcheck shell=sh
# Prints when process 1 has started. In a container that is later than the boot of the kernel.
kernel=$(sed -n 's/^btime //p' /proc/stat)
ticks=$(sed 's/.*) //' /proc/1/stat | cut -d ' ' -f 20)
[ -n "$kernel" ] && [ -n "$ticks" ] && echo "booted $((kernel + ticks / $(getconf CLK_TCK)))"
