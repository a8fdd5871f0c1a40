package conns

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// Each row changes a connection whose latest request was answered quickly, six seconds ago.
func TestStateOfRequests(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		change func(*socket)
		want   string
	}{
		"quiet":                        {func(*socket) {}, "finished"},
		"opened in advance":            {func(s *socket) { s.activity = activity{sinceSent: 10 * ms} }, "finished"},
		"request right after response": {func(s *socket) { s.activity.sinceReceived = 6000 * ms }, "unfinished"},
		"same tick, long ago": {func(s *socket) {
			s.activity.sinceSent, s.activity.sinceReceived, s.activity.sinceAcknowledged = time.Minute, time.Minute, time.Minute
		}, "finished"},
		"same tick, acknowledged later": {func(s *socket) { s.activity.sinceReceived, s.activity.sinceAcknowledged = 6000*ms, 5960*ms }, "finished"},
		"same tick, only request":       {func(s *socket) { s.activity.sinceReceived, s.activity.segmentsIn = 6000*ms, 1 }, "finished"},
		"recent request":                {func(s *socket) { s.activity.sinceSent, s.activity.sinceReceived = 4000*ms, 4010*ms }, "unfinished"},
		"response of this moment":       {func(s *socket) { s.activity.sinceSent, s.activity.sinceReceived = 0, 10*ms }, "unfinished"},
		"slow request":                  {func(s *socket) { s.activity.sinceSent = time.Minute }, "running"},
		"slow first request":            {func(s *socket) { s.activity.sinceSent, s.activity.segmentsOut = s.activity.sinceReceived, 0 }, "running"},
		"request that is not read":      {func(s *socket) { s.activity.unread = 1 }, "running"},
		"response on its way":           {func(s *socket) { s.activity.unacknowledged = 500 }, "running"},
		"download":                      {func(s *socket) { s.activity.sinceSent = 100 * ms }, "running"},
		"abandoned request":             {func(s *socket) { s.state, s.activity.sinceReceived = unix.BPF_TCP_CLOSE_WAIT, 0 }, "finished"},
		"closed, and client has gone":   {func(s *socket) { s.state, s.activity.unacknowledged = unix.BPF_TCP_FIN_WAIT1, 1 }, "finished"},
		"closed before its end left":    {func(s *socket) { s.state, s.activity.unacknowledged = unix.BPF_TCP_FIN_WAIT1, 500 }, "running"},
	} {
		s := socket{state: unix.BPF_TCP_ESTABLISHED, activity: activity{sinceSent: 6000 * ms, sinceReceived: 6010 * ms, sinceAcknowledged: 6000 * ms,
			segmentsIn: 3, segmentsOut: 3}}
		c.change(&s)

		got := "unfinished"
		if s.isRequestRunning() {
			got = "running"
		} else if s.isFinished() {
			got = "finished"
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
