package mirror

import (
	"context"
	"encoding/gob"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	engine "hacluster/internal/app/mirror"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/proc"
)

// init turns this process into the helper before the program can read any configuration or key.
func init() {
	if len(os.Args) != 2 || os.Args[0] != helperName {
		return
	}
	_ = os.WriteFile("/proc/self/comm", []byte(helperName), 0) // The name is only for display.

	agent := &agentLink{encoder: gob.NewEncoder(os.Stdin), replies: make(chan reply), compare: make(chan struct{}, 1), final: make(chan struct{})}
	exit := call{Method: methodExit}
	if err := agent.runJob(gob.NewDecoder(os.Stdin)); err != nil {
		exit.Failure = newFailure(err)
	}
	agent.notify(exit)
	os.Exit(0)
}

func newFailure(err error) *failure {
	for _, closed := range []error{io.EOF, io.ErrUnexpectedEOF, unix.EPIPE, unix.ECONNRESET} {
		if errors.Is(err, closed) {
			err = errDisconnected
		}
	}
	f := &failure{Text: err.Error()}
	if i := slices.IndexFunc(knownErrors, func(known error) bool { return errors.Is(err, known) }); i >= 0 {
		f.Is = knownErrors[i].Error()
	}
	return f
}

// agentLink is the helper's end of the connection to the agent.
type agentLink struct {
	mu      sync.Mutex
	encoder *gob.Encoder

	replies        chan reply
	compare, final chan struct{}
}

// runJob gives up the rights of root, and runs the engine.
func (a *agentLink) runJob(decoder *gob.Decoder) error {
	var j job
	if err := decoder.Decode(&j); err != nil {
		return err
	}
	const dirFD, workFD, streamFD = 3, 4, 5
	for fd := dirFD; fd <= streamFD; fd++ {
		unix.CloseOnExec(fd) // DropPrivileges closes all others.
	}
	//safeguard:mirror-helper-keeps-root
	if j.Account.UID != os.Geteuid() {
		if err := proc.DropPrivileges(j.Account.UID, j.Account.GID, j.Account.Groups); err != nil {
			return err
		}
	}

	file := os.NewFile(streamFD, "stream")
	stream, err := net.FileConn(file)
	if err != nil {
		return err
	}
	file.Close()
	endStreaming := sync.OnceFunc(func() { close(a.final) })
	if j.IsFinal {
		endStreaming()
	}
	go a.readReplies(decoder, endStreaming)

	dir := engine.Directory{Root: os.NewFile(dirFD, j.Path), Work: os.NewFile(workFD, "work"), Path: j.Path, LeftOut: j.LeftOut, Groups: j.Groups}
	switch j.Role {
	case roleSend:
		return engine.Send(context.Background(), stream, engine.SendOptions{Directory: dir, Agent: senderLink{a}, CommonCut: j.CommonCut,
			Compare: a.compare, Final: a.final})
	case roleReceive:
		return engine.Receive(context.Background(), stream, engine.ReceiveOptions{Directory: dir, Agent: receiverLink{a},
			CommonCut: j.CommonCut, WasOffline: j.WasOffline, IsIncomplete: j.IsIncomplete})
	}
	go func() {
		for range time.Tick(time.Second) {
			a.notify(call{Method: methodProgress})
		}
	}()
	return engine.FinishPlan(dir, receiverLink{a}.Published)
}

// readReplies ends the process when the agent is gone, because only an agent knows whether the directory may still change.
func (a *agentLink) readReplies(decoder *gob.Decoder, requestFinal func()) {
	for {
		var r reply
		switch err := decoder.Decode(&r); {
		case err != nil:
			os.Exit(1)
		case r.Final:
			requestFinal()
		case r.Compare:
			clock.Wake(a.compare)
		default:
			a.replies <- r
		}
	}
}

func (a *agentLink) notify(c call) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.encoder.Encode(c) != nil {
		os.Exit(1)
	}
}

// query waits for the reply to a call. An agent that refuses the call kills this process instead.
func (a *agentLink) query(c call) reply {
	a.notify(c)
	return <-a.replies
}

// senderLink implements engine.SenderAgent.
type senderLink struct{ *agentLink }

func (a senderLink) Writers() ([]engine.Writer, error) {
	return a.query(call{Method: methodWriters}).Writers, nil
}

func (a senderLink) Label(isFinal bool) ([]byte, error) {
	return a.query(call{Method: methodLabel, IsFinal: isFinal}).Label, nil
}

func (a senderLink) Acknowledged(cut engine.Cut) error {
	a.query(call{Method: methodCut, Cut: cut})
	return nil
}

func (a senderLink) Compared() error {
	a.query(call{Method: methodCompared})
	return nil
}

func (a senderLink) Progress(p engine.SendProgress) { a.notify(call{Method: methodProgress, Sent: p}) }

// receiverLink implements engine.ReceiverAgent.
type receiverLink struct{ *agentLink }

func (a receiverLink) BeforePublish(bool) error {
	a.query(call{Method: methodBeforePublish})
	return nil
}

func (a receiverLink) Published(cut engine.Cut) error {
	a.query(call{Method: methodCut, Cut: cut})
	return nil
}

func (a receiverLink) Progress(p engine.ReceiveProgress) {
	a.notify(call{Method: methodProgress, Received: p})
}
