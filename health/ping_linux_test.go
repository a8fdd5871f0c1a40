package health

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
)

// Detecting a lost default route is the purpose of a ping probe.
func TestPingWithoutRouteFails(t *testing.T) {
	for err, want := range map[syscall.Errno]Outcome{syscall.ENETUNREACH: Fail, syscall.EPERM: Skip} {
		if got := classifyPingError(fmt.Errorf("connecting: %w", err)); got.Outcome != want {
			t.Errorf("%v: %+v", err, got)
		}
	}
}

func FuzzIsReply(f *testing.F) {
	payload := []byte("0123456789abcdef")
	reply := append([]byte{0, 0, 0, 0, 0, 1, 0, 1}, payload...) // an IPv4 echo reply with ID 1 and sequence number 1
	f.Add(reply)
	f.Add(append([]byte{0x45, 19: 0}, reply...))
	f.Add([]byte{0x4f})
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, v6 := range []bool{false, true} {
			for _, raw := range []bool{false, true} {
				socket := echoSocket{isIPv6: v6, isRaw: raw, payload: payload, sent: 1}
				if socket.isReply(b) && !strings.HasSuffix(string(b), string(payload)) {
					t.Errorf("% x taken for a reply", b)
				}
			}
		}
	})
}

func TestPingOnMissingInterfaceIsSkipped(t *testing.T) {
	expect(t, runCheck(t, Spec{Kind: KindPing, Host: "fe80::1%no-such-nic"}), Skip, "")
}
