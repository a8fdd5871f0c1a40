package servicefs

import (
	"encoding/json"
	"errors"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/proc"
)

// helperName is the name of the helper in the process list.
const helperName = "had-open"

// init turns this process into the helper before the program can read any configuration or key.
func init() {
	if len(os.Args) != 2 || os.Args[0] != helperName {
		return
	}
	_ = os.WriteFile("/proc/self/comm", []byte(helperName), 0) // The name is only for display.
	var a account
	if err := json.Unmarshal([]byte(os.Args[1]), &a); err != nil {
		os.Exit(2)
	}
	if a.Purpose == hashingPurpose { // This function stays on the main thread.
		_ = unix.Setpriority(unix.PRIO_PROCESS, 0, hashingNice) // It fails if the priority is even lower.
	}

	// Only the hashing for a service without an account of its own keeps the IDs of the agent.
	if a.Purpose == hashingPurpose && a.UID == os.Geteuid() {
		serve(refuseForeignLink)
		os.Exit(0)
	}
	if err := proc.DropPrivileges(a.UID, a.GID, a.Groups); err != nil {
		os.Exit(1)
	}
	if a.Purpose == jobPurpose {
		go exitWithParent()
	}
	serve(func(fsutil.Step) error { return nil }) // The kernel checks the user's permissions.
	os.Exit(0)
}

// exitWithParent ends this process when the socket is closed. A long removal must not continue beside the next job.
func exitWithParent() {
	for {
		if n, _ := unix.Poll([]unix.PollFd{{Fd: int32(unix.Stdin), Events: unix.POLLRDHUP}}, -1); n > 0 {
			os.Exit(0)
		}
	}
}

// serve answers the requests on standard input until the parent closes the socket or exits.
func serve(check func(fsutil.Step) error) {
	stdin, _ := net.FileConn(os.Stdin)
	conn, ok := stdin.(*net.UnixConn)
	if !ok {
		return
	}
	for {
		request, root, err := receive(conn, maxDigestMessage)
		if err != nil {
			return
		}
		if operation(request[0]) >= opStamps {
			_, _ = conn.Write(answerDigest(request, root, check))
			unix.Close(root)
			continue
		}
		fd, err := perform(operation(request[0]), root, string(request[1:]), check)
		unix.Close(root)

		reply, rights := byte(replyNotRegular), []byte(nil)
		if errno, ok := errors.AsType[unix.Errno](err); ok {
			reply = byte(errno)
		}
		if err == nil {
			reply, rights = replyOK, unix.UnixRights(fd)
		}
		_, _, _ = conn.WriteMsgUnix([]byte{reply}, rights, nil) // After an error, the next receive fails too.
		unix.Close(fd)
	}
}
