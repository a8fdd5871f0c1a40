package supervisor

import (
	"encoding/json"
	"errors"
	"slices"

	"hacluster/internal/base/clock"
	"hacluster/internal/guard/supervisor/deadline"
)

// maxQueuedMessages is an upper bound on the messages that fit into the connection's buffer. Linux doubles
// the requested buffer size, and charges more than 512 bytes even for an empty message.
const maxQueuedMessages = 1024

// errClosed means that the connection will deliver no more messages.
var errClosed = errors.New("the connection between the agent and the supervisor is closed")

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
			s.Log.Error("failed to wait for a message from the agent", "err", waitErr)
			return
		case err == errClosed:
			return
		case err != nil:
			s.Log.Error("failed to decode a message from the agent", "err", err)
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
		s.agent.ready = true
		s.agent.pendingSignal = nil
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
			merged.Ready = merged.Ready || m.Ready
			merged.Stopping = merged.Stopping || m.Stopping
		}
	}
	if n > 0 {
		go s.afterMessage(merged)
	}
}

// sendActions sends the queued actions to the agent. It never blocks.
func (s *Supervisor) sendActions(conn messageConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.actions) > 0 {
		text, err := json.Marshal(s.actions[0])
		if err == nil {
			if err := conn.send(text); err != nil {
				return // The buffer is full or the agent has exited. Retry after the next message.
			}
		}
		s.actions = s.actions[1:]
	}
}

// queueActions queues actions for the agent, skipping duplicates. If the queue is full, it drops the oldest.
func (s *Supervisor) queueActions(actions ...Action) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, action := range actions {
		isQueued := slices.ContainsFunc(s.actions, func(queued Action) bool {
			return queued.Group == action.Group && queued.Resource == action.Resource && queued.Reason == action.Reason
		})
		if !isQueued {
			s.actions = append(s.actions, action)
		}
	}
	s.actions = s.actions[max(0, len(s.actions)-maxActions):]
}
