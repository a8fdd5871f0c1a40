package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"sync"
)

// stallMonitor collects the output of `labctl stalls`: the periods in which the hypervisor did not run this machine.
// A monitor that was not started reports no stalls.
type stallMonitor struct {
	cmd    *exec.Cmd
	reader sync.WaitGroup

	mu   sync.Mutex
	seen []interval
}

// start fails if labctl is not permitted to use real-time scheduling, which the measurement requires.
func (m *stallMonitor) start(ctx context.Context, labctl string) error {
	cmd := exec.CommandContext(ctx, labctl, "stalls")
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	lines := bufio.NewScanner(out)
	// labctl prints an empty line when it begins to measure.
	if !lines.Scan() {
		return fmt.Errorf("running labctl stalls: %w", cmd.Wait())
	}
	m.cmd = cmd
	m.reader.Go(func() {
		for lines.Scan() {
			var stall interval
			if err := json.Unmarshal(lines.Bytes(), &stall); err != nil {
				continue
			}
			m.mu.Lock()
			m.seen = append(m.seen, stall)
			m.mu.Unlock()
		}
	})
	return nil
}

func (m *stallMonitor) stop() {
	if m.cmd == nil {
		return
	}
	_ = m.cmd.Process.Kill()
	m.reader.Wait()
	_ = m.cmd.Wait() // reports that the process was killed
}

func (m *stallMonitor) stalls() []interval {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.seen)
}
