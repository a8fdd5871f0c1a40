package mirror

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	engine "hacluster/internal/app/mirror"
	"hacluster/internal/base/proc"
)

const (
	// helperName is the name of the helper in the process list.
	helperName = "had-mirror"
	// silenceLimit is how long a helper may send nothing. The service's user can stop it.
	silenceLimit = 10 * time.Second
)

// A role is the function of the engine that a helper runs.
type role int

const (
	roleSend role = iota + 1
	roleReceive
	roleFinishPlan
)

// A job is the first message to a helper. Its descriptors 3, 4 and 5 are the directory, the work directory and the stream.
type job struct {
	Role    role
	Account account
	Path    string
	LeftOut []string
	Groups  map[string]uint32

	CommonCut                time.Time
	WasOffline, IsIncomplete bool // for roleReceive
	IsFinal                  bool // for roleSend
}

// A method names a callback of the engine. Those before methodProgress wait for a reply.
type method int

const (
	methodWriters method = iota + 1
	methodLabel
	methodCut // Acknowledged or Published
	methodCompared
	methodBeforePublish
	methodProgress
	methodExit
)

// A call is a message from a helper. The messages are encoded with gob, because JSON damages names that are not UTF-8.
type call struct {
	Method   method
	IsFinal  bool
	Cut      engine.Cut
	Sent     engine.SendProgress
	Received engine.ReceiveProgress
	Failure  *failure // for methodExit
}

// A reply is the result of a call or, if one of its flags is set, a request to a sender.
type reply struct {
	Label          []byte
	Writers        []engine.Writer
	Compare, Final bool
}

// A failure is an error of the engine in a form that can be sent.
type failure struct {
	Text string
	Is   string // the text of the element of knownErrors that the error wraps
}

var knownErrors = []error{engine.ErrTooLarge, engine.ErrNoWatches, engine.ErrReplaced, engine.ErrStalled, engine.ErrStillChanging,
	engine.ErrDiskFull, engine.ErrObstructed, engine.ErrProtocol, engine.ErrDamaged, errDisconnected}

var errDisconnected = errors.New("the connection was closed")

func (f *failure) Error() string { return f.Text }

func (f *failure) Unwrap() error {
	for _, known := range knownErrors {
		if known.Error() == f.Is {
			return known
		}
	}
	return nil
}

// A helper is a process that runs the engine as the service's user.
type helper struct {
	job       job
	dir, work *os.File
	peer      net.Conn // the other member, or nil
	// handle answers a call. An error ends the helper.
	handle func(call) (reply, error)
	// requests are passed on to the helper.
	requests <-chan reply
}

// run returns the result of the engine. The process has then exited, unless a disk keeps it from doing so.
func (h helper) run(ctx context.Context) error {
	control, controlEnd, err := newSocketPair()
	if err != nil {
		return err
	}
	defer control.Close()
	defer controlEnd.Close()
	stream, streamEnd, err := newSocketPair()
	if err != nil {
		return err
	}
	defer stream.Close()
	defer streamEnd.Close()

	// /proc/self/exe is this version of the program, even after an upgrade has replaced the file.
	cmd := &exec.Cmd{Path: "/proc/self/exe", Args: []string{helperName, h.job.Path}, Env: []string{"GOGC=50"}, Dir: "/", Stdin: controlEnd,
		ExtraFiles: []*os.File{h.dir, h.work, streamEnd}, SysProcAttr: &syscall.SysProcAttr{Setsid: true}}
	if err := proc.Start(cmd); err != nil {
		return fmt.Errorf("starting %s: %w", helperName, err)
	}
	controlEnd.Close()
	streamEnd.Close()
	defer killAndWait(cmd)

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { control.Close() })
	relayed := make(chan struct{})
	if h.peer != nil {
		go func() {
			relay(stream, h.peer)
			close(relayed)
		}()
	}

	err = h.serve(ctx, control)
	if err == nil && h.peer != nil {
		// The acknowledgment of a final pass must leave before the caller closes the connection.
		select {
		case <-relayed:
		case <-time.After(time.Second):
		}
	}
	return err
}

// serve answers the calls of a helper until it ends.
func (h helper) serve(ctx context.Context, control net.Conn) error {
	var mu sync.Mutex
	encoder, decoder := gob.NewEncoder(control), gob.NewDecoder(control)
	send := func(message any) {
		mu.Lock()
		defer mu.Unlock()
		_ = control.SetWriteDeadline(time.Now().Add(silenceLimit))
		if encoder.Encode(message) != nil {
			control.Close() // The loop below returns the error.
		}
	}
	send(h.job)
	go func() {
		for {
			select {
			case request := <-h.requests:
				send(request)
			case <-ctx.Done():
				return
			}
		}
	}()

	for {
		var c call
		_ = control.SetReadDeadline(time.Now().Add(silenceLimit))
		err := decoder.Decode(&c)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, os.ErrDeadlineExceeded):
			return fmt.Errorf("the process %s has not responded for %s", helperName, silenceLimit)
		case err != nil:
			return fmt.Errorf("the process %s has ended unexpectedly", helperName)
		case c.Method == methodExit && c.Failure != nil:
			return c.Failure
		case c.Method == methodExit:
			return nil
		}

		result, err := h.handle(c)
		if err != nil {
			return err
		}
		if c.Method < methodProgress {
			send(result)
		}
	}
}

// killAndWait waits only briefly. A killed process makes no further system call, and its lock keeps the next one out.
func killAndWait(cmd *exec.Cmd) {
	_ = cmd.Process.Kill() // The process may have exited.
	exited := make(chan struct{})
	go func() {
		_ = cmd.Wait() // The result has arrived as a message.
		close(exited)
	}()
	select {
	case <-exited:
	case <-time.After(time.Second):
	}
}

// relay copies in both directions, until both sides have closed their connections. The helper never gets the cluster's keys.
func relay(stream *net.UnixConn, peer net.Conn) {
	var copies sync.WaitGroup
	copies.Go(func() {
		if _, err := io.Copy(peer, stream); err != nil {
			stream.Close()
		} else if half, ok := peer.(interface{ CloseWrite() error }); ok {
			_ = half.CloseWrite() // The caller closes the connection in any case.
		}
	})
	copies.Go(func() {
		_, _ = io.Copy(stream, peer) // The helper reports the end of its input.
		_ = stream.CloseWrite()
	})
	copies.Wait()
}

func newSocketPair() (near *net.UnixConn, far *os.File, _ error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	file, far := os.NewFile(uintptr(pair[0]), helperName), os.NewFile(uintptr(pair[1]), "agent")
	defer file.Close()
	conn, err := net.FileConn(file)
	if err != nil {
		far.Close()
		return nil, nil, err
	}
	return conn.(*net.UnixConn), far, nil
}
