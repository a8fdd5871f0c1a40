package supervisor

import (
	"errors"

	"hacluster/internal/clock"
	"hacluster/internal/supervisor/deadline"
)

// maxDrain exceeds the number of messages that fit the buffer of a line: an empty one counts for more than 512 bytes,
// and the kernel doubles the requested size.
const maxDrain = 1024

// errClosed reports that no more messages will come.
var errClosed = errors.New("the line is closed")

// listen receives the agent's messages until its end of the line closes.
func (d *Supervisor) listen(near port) {
	buf := make([]byte, maxMessage+1)
	for {
		var m deadline.Message
		var got bool
		var err error
		waited := near.wait(func() bool {
			m, got, err = d.take(buf)
			return got || err != nil
		})
		switch {
		case waited != nil:
			d.Log.Error("waiting for a message of the agent", "err", waited)
			return
		case err == errClosed:
			return
		case err != nil:
			d.Log.Error("a message of the agent is not understood", "err", err)
		case got:
			d.received(m)
			d.report(near)
		}
	}
}

// take reads one message, if there is one, and applies it. Both are one step, because two goroutines read and the
// last message counts.
func (d *Supervisor) take(buf []byte) (m deadline.Message, got bool, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.agent.port == nil {
		return m, false, errClosed
	}
	n, err := d.agent.port.receive(buf)
	if err != nil || n == 0 {
		return m, false, err
	}
	if m, err = decodeMessage(buf[:n]); err != nil {
		return m, true, err
	}
	d.clock.Receive(m, clock.Now())
	d.agent.ending = d.agent.ending || m.Ending
	if m.Ready {
		if d.agent.asked != nil {
			_ = ask(d.agent.process, d.agent.port, d.agent.asked)
		}
		d.agent.ready, d.agent.asked = true, nil
	}
	return m, true, nil
}

// received carries out what a message requests. It may block.
func (d *Supervisor) received(m deadline.Message) {
	if m.Until != nil {
		d.arm()
	}
	if d.Received != nil {
		d.Received(m)
	}
}

// drain reads the waiting messages before the clock decides. Without it, a supervisor that was paused would end what
// a renewed lease covers, and kill an agent that responds. It never blocks, and it is bounded however fast the agent
// sends.
func (d *Supervisor) drain(buf []byte) {
	var all deadline.Message
	n := 0
	for ; n < maxDrain; n++ {
		m, got, err := d.take(buf)
		if !got {
			break
		}
		if err == nil {
			all.Ready, all.Ending = all.Ready || m.Ready, all.Ending || m.Ending
		}
	}
	if n > 0 {
		go d.received(all)
	}
}
