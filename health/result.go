package health

import (
	"crypto/x509"
	"time"
)

// Outcome classifies the result of one check.
type Outcome string

// Passed reports whether the check succeeded, possibly with a warning.
func (o Outcome) Passed() bool { return o == Pass || o == Warn }

// isResponse reports whether the service responded in time, correctly or not.
func (o Outcome) isResponse() bool { return o.Passed() || o == Wrong }

// Failed reports whether the check counts against the service.
func (o Outcome) Failed() bool { return o == Wrong || o == Fail || o == Timeout }

// IsVerdict reports whether a check has passed or failed.
func (o Outcome) IsVerdict() bool { return o.Passed() || o.Failed() }

// EndsCheck reports whether o is the final outcome of a check.
func (o Outcome) EndsCheck() bool { return o.IsVerdict() || o == Skip }

const (
	Pass    Outcome = "pass"
	Warn    Outcome = "warn"    // the service works, but reports a warning
	Wrong   Outcome = "wrong"   // the service responded, but not as expected
	Fail    Outcome = "fail"    // the connection was refused, the process is gone or a script failed
	Timeout Outcome = "timeout" // the service did not respond in time and may be hung
	Skip    Outcome = "skip"    // the check could not run; this never counts against the service

	// A Runner also delivers these outcomes, which do not end a check.
	Pending Outcome = "pending" // the check is still running after Latency; repeated every Spec.PendingPeriod
	Alive   Outcome = "alive"   // the server responded to the follow-up request for a check that is pending or timed out

	// After a timeout, a Runner repeats the check once with a much longer limit. These are the outcomes of that late check.
	LatePass    Outcome = "late-pass"
	LateFailure Outcome = "late-failure"
)

// Result is the result of one check.
type Result struct {
	Probe   string
	Outcome Outcome
	Latency time.Duration
	Detail  string    // what was observed, on one line
	Broken  bool      // the check cannot work until an administrator fixes it
	Remote  bool      // the check targeted another machine
	At      time.Time // when the check ended

	Page
	Err error // why an HTTP request got no response, if that is known
}

// Page describes the last request of an HTTP check. Its texts come from the service and must not be trusted.
type Page struct {
	URL         string            // with the host name that was sent, and without a login
	HTTPStatus  int               // 0 if there was no response
	Location    string            // the absolute target of a redirect that was not followed
	NewCookie   bool              // a response has set a cookie that the probe did not have
	Body        string            // the beginning of a response that has failed the check, with its secrets
	Certificate *x509.Certificate // the server's certificate, even if it was rejected; nil without TLS
}

// startedAt returns when the check began.
func (r Result) startedAt() time.Time { return r.At.Add(-r.Latency) }
