package health

import (
	"testing"
	"time"
)

func TestPingOnWindows(t *testing.T) {
	expect(t, runCheck(t, Spec{Kind: KindPing, Host: "127.0.0.1", Timeout: 5 * time.Second}), Pass, "received an echo reply from 127.0.0.1")
	// 198.51.100.0/24 is reserved for documentation (RFC 5737).
	if a := runCheck(t, Spec{Kind: KindPing, Host: "198.51.100.1", Timeout: time.Second}); a.Outcome == Pass {
		t.Errorf("nobody answered: %+v", a)
	}
}

func TestScriptOnWindows(t *testing.T) {
	for line, want := range map[string]Outcome{"echo fine": Pass, "echo bad& exit 2": Fail,
		"ping -n 60 127.0.0.1": Timeout} {
		expect(t, runCheck(t, Spec{Kind: KindScript, Command: []string{"cmd", "/c", line}, Timeout: 5 * time.Second}), want, "")
	}
}
