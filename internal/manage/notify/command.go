package notify

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/base/proc"
	"hacluster/internal/base/secret"
	"hacluster/internal/base/text"
)

// waitDelay bounds the wait for a pipe that a process outside the command's group still holds.
const waitDelay = 100 * time.Millisecond

// runCommand runs the receiver's command with the message as JSON on standard input and the main fields in
// the environment. Exit code 0 means that the message was delivered.
func (r Receiver) runCommand(ctx context.Context, m Message) (string, error) {
	input, err := json.Marshal(m)
	if err != nil {
		return "", rejectedError{err}
	}
	out := &proc.HeadBuffer{}
	cmd := exec.CommandContext(ctx, r.Command[0], r.Command[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(append(input, '\n')), out, out
	cmd.Env = append(proc.Environment(), m.environment()...)
	cmd.WaitDelay = waitDelay
	err = proc.Run(cmd)
	output := text.OneLine(secret.RedactKnown(out.String(), secret.InArguments(r.Command[1:])))
	switch {
	case cmd.Process == nil:
		return "", fmt.Errorf("starting the command: %w", err)
	case ctx.Err() != nil:
		return "", fmt.Errorf("the command was killed before it finished: %w; its output: %s", context.Cause(ctx), output)
	case err == nil, errors.Is(err, exec.ErrWaitDelay) && cmd.ProcessState.Success():
		return strings.TrimSuffix("exit code 0: "+output, ": "), nil
	}
	return "", fmt.Errorf("%w: %s", err, output)
}

// maxEnvVarBytes keeps each variable below the limits of Linux (128 KiB) and Windows (32,767 characters).
const maxEnvVarBytes = 16 << 10

// environment returns the HAD_* variables for scripts that do not parse JSON. Values are truncated and
// sanitized, because a message that kept the command from starting would block the queue.
func (m Message) environment() []string {
	all := []string{
		"HAD_CLUSTER=" + m.Cluster,
		"HAD_EVENT=" + strconv.FormatUint(m.Event, 10),
		"HAD_EPOCH=" + strconv.FormatUint(m.Epoch, 10),
		"HAD_KIND=" + string(m.Kind),
		"HAD_CODE=" + string(m.Code),
		"HAD_SEVERITY=" + string(m.Severity),
		"HAD_RESOLVED=" + strconv.FormatBool(m.Resolved),
		"HAD_DEDUP_KEY=" + m.DedupKey,
		"HAD_IMPACT=" + string(m.Impact),
		"HAD_GROUP=" + m.Subject.Group,
		"HAD_RESOURCE=" + m.Subject.Resource,
		"HAD_NODE=" + m.Subject.Node,
		"HAD_FROM=" + m.From,
		"HAD_TO=" + m.To,
		"HAD_TITLE=" + m.Title,
		"HAD_TEXT=" + m.Text,
	}
	for i, v := range all {
		all[i] = strings.ToValidUTF8(strings.ReplaceAll(v[:min(len(v), maxEnvVarBytes)], "\x00", " "), "")
	}
	return all
}
