package proc

import (
	"context"
	"os/exec"
	"time"
)

// Output runs a program that may take a processor for long, without the precedence of had. It returns the last most
// bytes that the program prints, also if that fails.
func Output(ctx context.Context, most int, program string, args ...string) string {
	out := &end{most: most}
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stdout, cmd.WaitDelay = out, time.Second
	if WithNormalPriority(cmd.Start) == nil {
		_ = cmd.Wait()
	}
	return string(out.text)
}

// end keeps the end of what is written to it.
type end struct {
	text []byte
	most int
}

func (e *end) Write(p []byte) (int, error) {
	e.text = append(e.text, p...)
	if more := len(e.text) - e.most; more > 0 {
		e.text = append(e.text[:0], e.text[more:]...)
	}
	return len(p), nil
}
