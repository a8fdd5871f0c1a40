package servicefs

import (
	"os"
	"testing"
)

func FuzzReplyWithoutRegularFileIsRejected(f *testing.F) {
	device, err := os.Open(os.DevNull)
	if err != nil {
		f.Fatal(err)
	}
	defer device.Close()
	f.Add([]byte{replyOK})
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, reply []byte) {
		if checkReply(opRead, reply, int(device.Fd())) == nil || checkReply(opStat, reply, -1) == nil {
			t.Errorf("reply %v was accepted", reply)
		}
	})
}

func FuzzAuxiliaryVector(f *testing.F) {
	own, err := os.ReadFile("/proc/self/auxv")
	if uid, ok := executingUser(own); !ok || uid != os.Getuid() {
		f.Errorf("this process was executed by user %d (found: %t): %v", uid, ok, err)
	}
	f.Add(own)
	f.Fuzz(func(_ *testing.T, auxv []byte) { executingUser(auxv) })
}
