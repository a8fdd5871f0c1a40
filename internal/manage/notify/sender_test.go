package notify

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
)

// withSlowWebhook runs a test with the leader a. respond returns the delay and the status of the response
// to a request. c.received gets every request, whatever its response.
func withSlowWebhook(t *testing.T, respond func(m Message, elapsed time.Duration) (time.Duration, int), test func(*testing.T, *fakeCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c, start := newCluster(t, "ops"), time.Now()
		newTransport = func() http.RoundTripper {
			return roundTripFunc(func(r *http.Request) (*http.Response, error) {
				var m Message
				if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
					return nil, err
				}
				httptrace.ContextClientTrace(r.Context()).WroteRequest(httptrace.WroteRequestInfo{})
				c.set(func() { c.received = append(c.received, m) })
				delay, status := respond(m, time.Since(start))
				select {
				case <-time.After(delay):
					return &http.Response{StatusCode: status, Body: http.NoBody}, nil
				case <-r.Context().Done():
					return nil, context.Cause(r.Context())
				}
			})
		}
		_, stop := c.startNode("a", hookReceiver("ops"))
		defer stop()
		test(t, c)
	})
}

// countRequests returns how many of the received messages match.
func (c *fakeCluster) countRequests(matches func(Message) bool) int {
	sent, _, _ := c.messages()
	return len(slices.DeleteFunc(sent, func(m Message) bool { return !matches(m) }))
}

func named(name string) func(Message) bool {
	return func(m Message) bool { return m.Subject.Name == name }
}

func isOmission(m Message) bool { return m.Kind == Omitted }

// An alert after its resolution would open an incident at the receiver that nothing closes.
func TestResolutionWaitsForItsAlert(t *testing.T) {
	withSlowWebhook(t, func(_ Message, elapsed time.Duration) (time.Duration, int) {
		if elapsed == 0 {
			return 30 * time.Second, http.StatusGatewayTimeout
		}
		return 0, http.StatusOK
	}, func(t *testing.T, c *fakeCluster) {
		in := newIncident(2, catalog.GroupDown, incident.Subject{Group: "web"})
		c.record(alert(in))
		c.record(resolution(in))
		c.raiseAlert("shop", "other")
		time.Sleep(15 * time.Second)
		if c.countRequests(named("other")) != 1 {
			t.Error("the alert of another incident waits too")
		}
		time.Sleep(time.Hour)
		sent, _, _ := c.messages()
		if len(sent) != 4 || !sent[3].Resolved {
			t.Errorf("the resolution is not the last of 4 messages, or there are %d", len(sent))
		}
	})
}

func TestReceiverThatHangsForLeaderIsRelayed(t *testing.T) {
	withSlowWebhook(t, func(m Message, _ time.Duration) (time.Duration, int) {
		if m.By == "a" {
			return time.Hour, http.StatusOK
		}
		return 0, http.StatusOK
	}, func(t *testing.T, c *fakeCluster) {
		relay, stop := c.startNode("b", hookReceiver("ops"))
		defer stop()
		c.set(func() { c.relay = relay })
		c.raiseAlert("web", "0")
		time.Sleep(time.Hour)
		if sent, _, _ := c.messages(); len(sent) != 2 || sent[1].By != "b" {
			t.Errorf("%d requests, want one of each node", len(sent))
		}
	})
}

func TestSlowQuorumAlertBlocksOnlyItsResolution(t *testing.T) {
	withSlowWebhook(t, func(m Message, _ time.Duration) (time.Duration, int) {
		if m.Event == 0 {
			return 55 * time.Second, http.StatusOK
		}
		return 0, http.StatusOK
	}, func(t *testing.T, c *fakeCluster) {
		c.stay("a", ownerHealthy, time.Minute)
		c.stay("a", ownerStopped, 20*time.Second)
		c.raiseAlert("web", "next")
		c.stay("a", ownerHealthy, 10*time.Second)
		c.expectQuorumMessages("a alert", "a alert")
		time.Sleep(time.Hour)
		c.expectQuorumMessages("a alert", "a alert", "a resolved")
	})
}

func TestSlowOmissionNoticeDoesNotBlock(t *testing.T) {
	withSlowWebhook(t, func(m Message, elapsed time.Duration) (time.Duration, int) {
		switch {
		case m.Subject.Name == "bad":
			return 0, http.StatusBadRequest
		case isOmission(m) && elapsed < 30*time.Second:
			return 55 * time.Second, http.StatusGatewayTimeout
		}
		return 0, http.StatusOK
	}, func(t *testing.T, c *fakeCluster) {
		c.raiseAlert("web", "bad")
		c.raiseAlert("web", "next")
		time.Sleep(20 * time.Second)
		if c.countRequests(named("next")) != 1 {
			t.Error("the next alert waits for the notice")
		}
		time.Sleep(time.Hour)
		if n := c.countRequests(isOmission); n != 2 {
			t.Errorf("the notice was sent %d times, want one retry", n)
		}
	})
}

func TestRejectionsAreCountedPerMessage(t *testing.T) {
	withSlowWebhook(t, func(m Message, _ time.Duration) (time.Duration, int) {
		if m.Subject.Name == "0" {
			return 11 * time.Second, http.StatusBadRequest
		}
		return 0, http.StatusOK
	}, func(t *testing.T, c *fakeCluster) {
		for i := range 20 {
			c.raiseAlert("web", fmt.Sprint(i))
			time.Sleep(8 * time.Second)
		}
		if n := c.countRequests(named("0")); n != maxRejections {
			t.Errorf("the message was sent %d times", n)
		}
	})
}

func TestLateConfirmationOutlastsOutage(t *testing.T) {
	withSlowWebhook(t, func(m Message, elapsed time.Duration) (time.Duration, int) {
		switch {
		case m.Subject.Name == "confirmed":
			return 11 * time.Second, http.StatusOK
		case elapsed == 0:
			return 15 * time.Second, http.StatusServiceUnavailable
		case elapsed < 30*time.Minute:
			return 0, http.StatusServiceUnavailable
		}
		return 0, http.StatusOK
	}, func(t *testing.T, c *fakeCluster) {
		c.raiseAlert("web", "failing")
		c.raiseAlert("web", "confirmed")
		time.Sleep(time.Hour)
		if n := c.countRequests(named("confirmed")); n != 1 {
			t.Errorf("the message was sent %d times", n)
		}
	})
}

func TestOldFailuresAddNoBackoff(t *testing.T) {
	var latest atomic.Int64
	withSlowWebhook(t, func(_ Message, elapsed time.Duration) (time.Duration, int) {
		if gap := elapsed - time.Duration(latest.Swap(int64(elapsed))); gap > MaxTimeout+maxBackoff {
			t.Errorf("no request for %s", gap)
		}
		return time.Hour, http.StatusOK
	}, func(_ *testing.T, c *fakeCluster) {
		c.raiseAlert("web", "0")
		c.raiseAlert("web", "1")
		time.Sleep(time.Hour)
	})
}

func TestDeliveredMessagesAreNoBacklog(t *testing.T) {
	withSlowWebhook(t, func(m Message, _ time.Duration) (time.Duration, int) {
		if m.Subject.Name == "0" {
			return 55 * time.Second, http.StatusOK
		}
		return 0, http.StatusOK
	}, func(t *testing.T, c *fakeCluster) {
		for i := range maxWaiting + 20 {
			c.raiseAlert("web", fmt.Sprint(i))
			time.Sleep(250 * time.Millisecond)
		}
		time.Sleep(time.Hour)
		if sent, _, _ := c.messages(); len(sent) != maxWaiting+20 || slices.ContainsFunc(sent, isOmission) {
			t.Errorf("%d requests with %d omission notices", len(sent), c.countRequests(isOmission))
		}
	})
}
