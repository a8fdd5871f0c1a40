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
func (s *Supervisor) receiveLoop(conn messageConn) {
	buf := make([]byte, maxMessageSize+1)
	for {
		var m deadline.Message
		var got bool
		var err error
		waitErr := conn.wait(func() bool {
			m, got, err = s.receiveOne(buf)
			return got || err != nil
		})
		switch {
		case waitErr != nil:
			s.Log.Error("waiting for a message of the agent", "err", waitErr)
			return
		case err == errClosed:
			return
		case err != nil:
			s.Log.Error("a message of the agent is not understood", "err", err)
		case got:
			s.afterMessage(m)
			s.sendActions(conn)
		}
	}
}

// receiveOne reads and applies one message, if one is queued. It holds the lock for both steps, because two
// goroutines call it and messages must be applied in order.
func (s *Supervisor) receiveOne(buf []byte) (m deadline.Message, got bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.agent.conn == nil {
		return m, false, errClosed
	}
	n, err := s.agent.conn.receive(buf)
	if err != nil || n == 0 {
		return m, false, err
	}
	if m, err = decodeMessage(buf[:n]); err != nil {
		return m, true, err
	}
	s.tracker.Receive(m, clock.Now())
	s.agent.stopping = s.agent.stopping || m.Stopping
	if m.Ready {
		if s.agent.pendingSignal != nil {
			_ = signalAgent(s.agent.process, s.agent.conn, s.agent.pendingSignal)
		}
		s.agent.ready, s.agent.pendingSignal = true, nil
	}
	return m, true, nil
}

// afterMessage performs the effects of a message that must not run under the lock. It may block.
func (s *Supervisor) afterMessage(m deadline.Message) {
	if m.Until != nil {
		s.resetAlarm()
	}
	if s.OnMessage != nil {
		s.OnMessage(m)
	}
}

// drainMessages applies the queued messages before the tracker decides. Otherwise a supervisor that was
// paused would release what a renewed lease covers, and kill a responsive agent. It never blocks, and reads a
// bounded number of messages however fast the agent sends.
func (s *Supervisor) drainMessages(buf []byte) {
	var merged deadline.Message
	n := 0
	for ; n < maxQueuedMessages; n++ {
		m, got, err := s.receiveOne(buf)
		if !got {
			break
		}
		if err == nil {
			merged.Ready, merged.Stopping = merged.Ready || m.Ready, merged.Stopping || m.Stopping
		}
	}
	if n > 0 {
		go s.afterMessage(merged)
	}
}
