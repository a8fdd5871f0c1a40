package api

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/localsock"
)

func TestEveryRouteHasRole(t *testing.T) {
	for _, r := range routes {
		if r.role != noRoleRequired && !localsock.Admin.Includes(r.role) {
			t.Errorf("%s %s has the role %q: say in the table who may send it", r.method, r.path, r.role)
		}
	}
}

func TestRoutesRequireRole(t *testing.T) {
	for _, c := range []struct {
		role         localsock.Role
		method, path string
		ok           bool
	}{
		{localsock.Viewer, "GET", "/v1/version", true},
		{localsock.Viewer, "POST", "/v1/groups/web/move", false},
		{localsock.Viewer, "GET", "/v1/diagnosis", false},
		{localsock.Operator, "GET", "/v1/diagnosis", false},
		{localsock.Admin, "GET", "/v1/diagnosis", true},
		{localsock.Operator, "GET", "/v1/backup", false},
		{localsock.Admin, "GET", "/v1/backup", true},
		{localsock.Operator, "POST", "/v1/restore", false},
		{localsock.Operator, "POST", "/v1/users/anna/certificate", false},
		{localsock.Operator, "GET", "/v1/tokens", false},
		{localsock.Admin, "GET", "/v1/tokens", true},
		{localsock.Operator, "DELETE", "/v1/tokens/0123456789ab", false},
		{localsock.Operator, "POST", "/v1/deployments", false},
		{localsock.Operator, "POST", "/v1/groups/web/sync", false},
		{localsock.Operator, "PUT", "/v1/groups/web/uploads/0123456789abcdef/0/0", false},
		{"", "GET", "/v1/version", false},
		{"king", "GET", "/v1/version", false},
	} {
		ctx := WithCaller(context.Background(), Caller{Name: func() string { return "anna on n1" },
			Role: func() localsock.Role { return c.role }})
		rec := httptest.NewRecorder()
		NewServer(nil, Options{}).ServeHTTP(rec, httptest.NewRequest(c.method, c.path, nil).WithContext(ctx))
		if (rec.Code == 200) != c.ok || !c.ok && rec.Code != 403 {
			t.Errorf("%s: %s %s: %d %s", c.role, c.method, c.path, rec.Code, rec.Body)
		}
	}
	err := route{role: localsock.Operator}.authorize(WithCaller(context.Background(), Caller{
		Name: func() string { return "anna on n1" }, Role: func() localsock.Role { return localsock.Viewer }}))
	var e *Error
	if !errors.As(err, &e) || e.Message != "permission denied: this operation requires the role operator, but anna on n1 has the role viewer" ||
		!strings.Contains(e.Hint, "hactl user add NAME --role operator") || !strings.Contains(e.Hint, "group had-operator") {
		t.Errorf("%v: %+v", err, e)
	}
	if err := (route{}).authorize(WithCaller(context.Background(),
		Caller{Role: func() localsock.Role { return localsock.Admin }})); err == nil {
		t.Error("a request without a role is for everybody")
	}
}

// rejectingBackend rejects every join token and counts the attempts.
type rejectingBackend struct {
	Backend
	calls int
}

func (w *rejectingBackend) Join(context.Context, JoinRequest) (JoinResponse, error) {
	w.calls++
	return JoinResponse{}, Errorf(CodeUnauthorized, "", "the join token is not valid for this cluster")
}

// threeFailureLimiter blocks all sources after three failures.
type threeFailureLimiter struct{ failed int }

func (t *threeFailureLimiter) RecordFailure(netip.Addr, time.Time) { t.failed++ }
func (t *threeFailureLimiter) RetryAfter(netip.Addr, time.Time) time.Duration {
	if t.failed < 3 {
		return 0
	}
	return time.Minute
}

func TestInvalidJoinTokensAreRateLimited(t *testing.T) {
	var log bytes.Buffer
	w, tries := &rejectingBackend{}, &threeFailureLimiter{}
	s := NewJoinServer(w, Options{Tokens: tries, Log: slog.New(slog.NewTextHandler(&log, nil))})
	last := httptest.NewRecorder()
	for range 5 {
		last = httptest.NewRecorder()
		s.ServeHTTP(last, httptest.NewRequest("POST", "/v1/join",
			strings.NewReader(`{"token":"t","name":"n","addresses":["a"],"csr":"AA=="}`)))
	}
	if w.calls != 3 || last.Code != 409 ||
		!strings.Contains(last.Body.String(), "too many invalid join tokens from 192.0.2.1") {
		t.Errorf("%d were looked at; at last %d %s", w.calls, last.Code, last.Body)
	}
	if n := strings.Count(log.String(), "rejected an invalid join token"); n != 3 || !strings.Contains(log.String(), "192.0.2.1") {
		t.Errorf("%d are in the log: %s", n, &log)
	}
}
