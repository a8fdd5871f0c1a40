# Runs as PID 1 of a wine machine. $1 is the Debian image with wine, $2 is the base disk or "", and $3 is the
# disk of this machine. The remaining arguments are the command to run.
set -eu
mount --make-rprivate /
mount -t proc proc /proc
if [ -n "$2" ]; then
	mount -t overlay -o "lowerdir=$2,upperdir=$3.changes,workdir=$3.work" overlay "$3"
fi
# Replace only /usr, so that all other paths refer to the same files as on the host.
mount --bind "$1/usr" /usr
# Hide the host's CA certificates. Each program would spend 5 seconds loading them.
if [ -d /etc/ssl/certs ]; then mount -t tmpfs tmpfs /etc/ssl/certs; fi
shift 3
"$@" # No exec, because the shell has to reap orphaned processes.
