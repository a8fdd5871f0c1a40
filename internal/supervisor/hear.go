package supervisor

import (
	"errors"

	"hacluster/internal/clock"
	"hacluster/internal/supervisor/deadline"
)

// maxQueuedMessages exceeds the number of messages that fit the buffer of a line: an empty one counts for more than 512 bytes,
// and the kernel doubles the requested size.
const maxQueuedMessages = 1024

// errClosed reports that no more messages will come.
var errClosed = errors.New("the line is closed")

// receiveLoop receives the agent's messages until its end of the line closes.
func (d *Supervisor) receiveLoop(local messageConn) {
	buf := make([]byte, maxMessageSize+1)
	for {
		var m deadline.Message
		var got bool
		var err error
		waitErr := local.wait(func() bool {
			m, got, err = d.receiveOne(buf)
			return got || err != nil
		})
		switch {
		case waitErr != nil:
			d.Log.Error("waiting for a message of the agent", "err", waitErr)
			return
		case err == errClosed:
			return
		case err != nil:
			d.Log.Error("a message of the agent is not understood", "err", err)
		case got:
			d.afterMessage(m)
			d.sendActions(local)
		}
	}
}

// receiveOne reads one message, if there is one, and applies it. Both are one step, because two goroutines read and the
// last message counts.
func (d *Supervisor) receiveOne(buf []byte) (m deadline.Message, got bool, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.agent.conn == nil {
		return m, false, errClosed
	}
	n, err := d.agent.conn.receive(buf)
	if err != nil || n == 0 {
		return m, false, err
	}
	if m, err = decodeMessage(buf[:n]); err != nil {
		return m, true, err
	}
	d.tracker.Receive(m, clock.Now())
	d.agent.stopping = d.agent.stopping || m.Stopping
	if m.Ready {
		if d.agent.pendingSignal != nil {
			_ = signalAgent(d.agent.process, d.agent.conn, d.agent.pendingSignal)
		}
		d.agent.ready, d.agent.pendingSignal = true, nil
	}
	return m, true, nil
}

// afterMessage carries out what a message requests. It may block.
func (d *Supervisor) afterMessage(m deadline.Message) {
	if m.Until != nil {
		d.resetAlarm()
	}
	if d.OnMessage != nil {
		d.OnMessage(m)
	}
}

// drainMessages reads the waiting messages before the clock decides. Without it, a supervisor that was paused would end what
// a renewed lease covers, and kill an agent that responds. It never blocks, and it is bounded however fast the agent
// sends.
func (d *Supervisor) drainMessages(buf []byte) {
	var merged deadline.Message
	n := 0
	for ; n < maxQueuedMessages; n++ {
		m, got, err := d.receiveOne(buf)
		if !got {
			break
		}
		if err == nil {
			merged.Ready, merged.Stopping = merged.Ready || m.Ready, merged.Stopping || m.Stopping
		}
	}
	if n > 0 {
		go d.afterMessage(merged)
	}
}
