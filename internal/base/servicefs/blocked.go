package servicefs

import (
	"sync"
	"time"
)

// A pendingCall is an operation on a path that has not returned yet.
type pendingCall struct {
	path  string
	began time.Time
}

// pendingCalls has a *pendingCall as each key.
var pendingCalls sync.Map

// trackCall notes an operation on a path until done is called.
func trackCall(path string) (done func()) {
	call := &pendingCall{path, time.Now()}
	pendingCalls.Store(call, true)
	return func() { pendingCalls.Delete(call) }
}

// FindBlockedPath returns the path of the oldest call of this process that has been blocked for at least a duration, or "".
// A call into a hung file system never returns the error that would name the path.
func FindBlockedPath(duration time.Duration) string {
	oldest := pendingCall{began: time.Now().Add(-duration)}
	for key := range pendingCalls.Range {
		if call := key.(*pendingCall); call.began.Before(oldest.began) {
			oldest = *call
		}
	}
	return oldest.path
}
