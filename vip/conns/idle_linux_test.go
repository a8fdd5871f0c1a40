package conns

import (
	"testing"
	"time"
)

// Each row changes a much used connection whose latest response was sent two seconds ago.
func TestActivityOfConnection(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		change func(*activity)
		want   string
	}{
		"idle":                         {func(*activity) {}, "closed"},
		"unknown":                      {func(a *activity) { *a = activity{} }, "busy"},
		"slow request":                 {func(a *activity) { a.sinceReceived = 1500 * ms }, "busy"},
		"upload that is not read":      {func(a *activity) { a.unread = 1 }, "busy"},
		"download that is not read":    {func(a *activity) { a.unsent = 1 }, "busy"},
		"upload over HTTP/2":           {func(a *activity) { a.written = 35 * 100 }, "busy"},
		"frequent polling":             {func(a *activity) { a.sinceSent, a.sinceReceived = 100*ms, 110*ms }, "marked"},
		"TLS handshake":                {func(a *activity) { a.sinceSent, a.segmentsIn = 100*ms, 2 }, "busy"},
		"100 Continue on a slow line":  {func(a *activity) { a.sinceSent, a.roundTrip = 400*ms, 300*ms }, "busy"},
		"session tickets":              {func(a *activity) { a.segmentsOut = 6 }, "marked"},
		"request right after response": {func(a *activity) { a.sinceReceived = a.sinceSent }, "marked"},
		"long download that pauses":    {func(a *activity) { a.sinceReceived = time.Minute }, "marked"},
		"lost response":                {func(a *activity) { a.unacknowledged = 1 }, "marked"},
	} {
		a := activity{sinceSent: 2000 * ms, sinceReceived: 2010 * ms, written: 50_000, segmentsIn: 100, segmentsOut: 100}
		c.change(&a)

		got := "marked"
		if !a.isRequestComplete() {
			got = "busy"
		} else if a.isResponseComplete() {
			got = "closed"
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func FuzzParseActivity(f *testing.F) {
	msg := make([]byte, 72+164)
	msg[72], msg[74] = 164, attrInfo
	f.Add(msg)
	f.Add(msg[:100])
	f.Fuzz(func(_ *testing.T, msg []byte) { parseActivity(msg) })
}
