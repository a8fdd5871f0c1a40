package supervisor

import (
	"errors"

	"hacluster/internal/clock"
	"hacluster/internal/supervisor/deadline"
)

// maxQueuedMessages is an upper bound on the messages that fit into the connection's buffer. Linux doubles
// the requested buffer size, and charges more than 512 bytes even for an empty message.
const maxQueuedMessages = 1024

// errClosed means that the connection will deliver no more messages.
var errClosed = errors.New("the line is closed")

// receiveLoop handles the agent's messages until the connection is closed.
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

// receiveOne reads and applies one message, if one is queued. It holds the lock for both steps, because two
// goroutines call it and messages must be applied in order.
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

// afterMessage performs the effects of a message that must not run under the lock. It may block.
func (d *Supervisor) afterMessage(m deadline.Message) {
	if m.Until != nil {
		d.resetAlarm()
	}
	if d.OnMessage != nil {
		d.OnMessage(m)
	}
}

// drainMessages applies the queued messages before the tracker decides. Otherwise a supervisor that was
// paused would release what a renewed lease covers, and kill a responsive agent. It never blocks, and reads a
// bounded number of messages however fast the agent sends.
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
