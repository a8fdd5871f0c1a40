package endpoints

import (
	"context"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/reconcile"
)

const tcpFlagsOffset, tcpFlagSYN = 13, 0x02

// dropSYN is a socket filter (socket(7), SO_ATTACH_FILTER) that drops the server's SYN-ACK, and lets a reset pass.
var dropSYN = []unix.SockFilter{
	{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: tcpFlagsOffset},
	{Code: unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K, K: tcpFlagSYN, Jf: 1},
	{Code: unix.BPF_RET | unix.BPF_K, K: 0},
	{Code: unix.BPF_RET | unix.BPF_K, K: ^uint32(0)},
}

// connectHalfOpen sends a SYN to IP:PORT, and returns nil if the server answers with a SYN-ACK.
//
// The socket drops that answer, so the handshake cannot complete even if this process is paused. The socket's count of
// dropped packets shows that it has arrived. When the server repeats it, the socket is closed, and the kernel sends a reset.
func connectHalfOpen(ctx context.Context, address string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var watcher sync.WaitGroup
	var isAnswered bool
	dialer := net.Dialer{Timeout: reconcile.DependencyTimeout, Control: func(_, _ string, socket syscall.RawConn) error {
		if err := attachFilter(socket); err != nil {
			return fmt.Errorf("%w: %w", ErrNotChecked, err)
		}
		watcher.Go(func() {
			if isAnswered = awaitDrop(ctx, socket); isAnswered {
				cancel()
			}
		})
		return nil
	}}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err == nil {
		conn.Close()
	}

	cancel()
	watcher.Wait()
	if isAnswered {
		return nil
	}
	return err
}

// attachFilter attaches dropSYN to a socket, provided that the kernel reports drops.
func attachFilter(socket syscall.RawConn) error {
	if _, err := countDrops(socket); err != nil {
		return err
	}
	return withDescriptor(socket, func(fd uintptr) error {
		program := unix.SockFprog{Len: uint16(len(dropSYN)), Filter: &dropSYN[0]}
		return unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &program)
	})
}

// awaitDrop reports whether a socket drops a SYN-ACK before ctx is canceled. The kernel has no event for that.
func awaitDrop(ctx context.Context, socket syscall.RawConn) bool {
	const maxPause = 100 * time.Millisecond
	for pause := time.Millisecond; clock.Sleep(ctx, pause); pause = min(2*pause, maxPause) {
		if drops, _ := countDrops(socket); drops > 0 {
			return isConnecting(socket) // Older kernels also count the reset of a closed port, after they have acted on it.
		}
	}
	return false
}

// isConnecting reports whether a socket still waits for the answer to its SYN.
func isConnecting(socket syscall.RawConn) bool {
	var info *unix.TCPInfo
	err := withDescriptor(socket, func(fd uintptr) (err error) {
		info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		return err
	})
	return err == nil && info.State == unix.BPF_TCP_SYN_SENT
}

// countDrops returns how many packets a socket has dropped. SO_MEMINFO needs Linux 4.12.
func countDrops(socket syscall.RawConn) (uint32, error) {
	var info [unix.SK_MEMINFO_VARS]uint32
	size := uint32(unsafe.Sizeof(info))
	err := withDescriptor(socket, func(fd uintptr) error {
		_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, fd, unix.SOL_SOCKET, unix.SO_MEMINFO,
			uintptr(unsafe.Pointer(&info)), uintptr(unsafe.Pointer(&size)), 0)
		if errno != 0 {
			return errno
		}
		return nil
	})
	return info[unix.SK_MEMINFO_DROPS], err
}

func withDescriptor(socket syscall.RawConn, use func(fd uintptr) error) (err error) {
	if closed := socket.Control(func(fd uintptr) { err = use(fd) }); closed != nil {
		return closed
	}
	return err
}
