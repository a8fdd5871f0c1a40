package notify

import (
	"strings"
	"testing"
	"time"
)

func TestCommandOutputOmitsPasswordInArguments(t *testing.T) {
	r := Receiver{Type: Command, Timeout: time.Minute, Command: []string{"/bin/sh", "-c", "echo rejected $0; exit 1", "s3cret"}}
	if _, err := r.send(t.Context(), Message{}); err == nil || !strings.HasSuffix(err.Error(), "rejected $arg3") {
		t.Errorf("got %v", err)
	}
}
