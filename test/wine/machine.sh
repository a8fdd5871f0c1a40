# Process 1 of a machine. $1 is the Debian tree with wine, $2 the first disk or "", $3 the disk of this machine, the
# rest the command to run.
set -eu
mount --make-rprivate /
mount -t proc proc /proc
if [ -n "$2" ]; then
	mount -t overlay -o "lowerdir=$2,upperdir=$3.changes,workdir=$3.work" overlay "$3"
fi
# Everything else stays as it is, so that a path names the same file here and outside.
mount --bind "$1/usr" /usr
# Each program would read the certificates of the host when it checks its first one, which takes 5 s.
if [ -d /etc/ssl/certs ]; then mount -t tmpfs tmpfs /etc/ssl/certs; fi
shift 3
"$@" # without exec: the shell reaps what others leave behind
