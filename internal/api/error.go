package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"hacluster/internal/text"
)

// Error is the body of every refused call: {"error": {...}}.
type Error struct {
	Status  int      `json:"-"`              // HTTP status; 0: derived from Code
	Code    Code     `json:"code"`           // stable word
	Message string   `json:"message"`        // what failed and why
	Hint    string   `json:"hint,omitempty"` // advice
	Faults  []string `json:"faults,omitempty"`
	// nothing was begun: no leader is known now, or the previous one is gone
	Untried bool `json:"untried,omitempty"`

	cause error // local only, never sent
}

// Code is the stable word for a refusal, for scripts. Messages and hints may change between releases, codes do not.
type Code string

const (
	CodeNoQuorum Code = "no-quorum"          // 503: no decision is possible now
	CodeNotFound Code = "not-found"          // 404
	CodeMethod   Code = "method-not-allowed" // 405
	CodeInvalid  Code = "invalid"            // 400: the request itself is wrong; Faults lists all of it
	CodeTooLarge Code = "too-large"          // 413
	CodeRefused  Code = "refused"            // 409: understood, but not possible now
	// 409: nothing was begun; the same call will be accepted later
	CodeNotReady     Code = "not-ready"
	CodeUnauthorized Code = "unauthorized" // 403
	CodeTimeout      Code = "timeout"      // 504: the outcome is unknown
	CodeInternal     Code = "internal"     // 500
	CodeUnreachable  Code = "unreachable"  // no answer from any agent; made by the client only
)

// codeDefaults has the HTTP status of each code, and the hint for a refusal without one: every refusal gives advice.
var codeDefaults = map[Code]struct {
	status int
	hint   string
}{
	CodeNoQuorum:     {http.StatusServiceUnavailable, "start the missing nodes; `hactl status` shows which are down"},
	CodeNotFound:     {http.StatusNotFound, "check the name; `hactl status` lists the nodes and groups there are"},
	CodeMethod:       {http.StatusMethodNotAllowed, "use one of the methods in the Allow header"},
	CodeInvalid:      {http.StatusBadRequest, "correct the request and send it again"},
	CodeTooLarge:     {http.StatusRequestEntityTooLarge, "send at most 2 MiB"},
	CodeRefused:      {http.StatusConflict, "see `hactl status` for the present state, then try again"},
	CodeNotReady:     {http.StatusConflict, "wait a moment, then try again"},
	CodeUnauthorized: {http.StatusForbidden, "use a certificate or a token of this cluster"},
	CodeTimeout: {http.StatusGatewayTimeout,
		"look at `hactl status` first: the call may have taken effect; then try again"},
	CodeInternal: {http.StatusInternalServerError,
		"this is a fault of the agent: see its log (`" + text.LogCommand("had") + "`) and report it"},
	CodeUnreachable: {http.StatusBadGateway, "check that the agent runs: `" + text.StatusCommand("had") + "`"},
}

// Errorf returns a refusal with a hint that gives advice; an empty hint selects that of the code.
func Errorf(code Code, hint, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...), Hint: hint}
}

// UntriedErrorf is Errorf for a refusal before anything was begun, for example during an election: the same call may be
// repeated.
func UntriedErrorf(hint, format string, args ...any) *Error {
	e := Errorf(CodeNoQuorum, hint, format, args...)
	e.Untried = true
	return e
}

// Error returns the message alone; Hint and Faults are for the caller to print.
func (e *Error) Error() string { return e.Message }

// Unwrap returns the local error behind a timeout or an unreachable agent, if any.
func (e *Error) Unwrap() error { return e.cause }

// AsError returns err as a complete refusal, with status, code, message and hint all set; nil for nil. An error that
// is no *Error becomes timeout when a deadline or a cancelled context caused it, else internal.
func AsError(err error) *Error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*Error](err); ok {
		c := *e
		if prefix, ok := strings.CutSuffix(err.Error(), e.Message); ok && prefix != "" {
			c.Message = err.Error() // keep the text that was wrapped around it
		}
		return c.withDefaults()
	}
	code := CodeInternal
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		code = CodeTimeout
	}
	return (&Error{Code: code, Message: err.Error(), cause: err}).withDefaults()
}

func (e *Error) withDefaults() *Error {
	if e.Code == "" {
		e.Code = CodeInternal
	}
	known, ok := codeDefaults[e.Code]
	if !ok {
		known = codeDefaults[CodeInternal]
	}
	if e.Status == 0 {
		e.Status = known.status
	}
	if e.Hint == "" {
		e.Hint = known.hint
	}
	if e.Message == "" {
		e.Message = "the agent gave no reason (" + string(e.Code) + ")"
	}
	return e
}

// errorBody is the JSON object around an Error.
type errorBody struct {
	Error *Error `json:"error"`
}

// Respond answers as the API does: with v, or with a refusal.
func Respond(w http.ResponseWriter, v any, err error) {
	if err != nil {
		writeError(w, err)
		return
	}
	writeJSON(w, http.StatusOK, v)
}

// writeError answers with a refusal.
func writeError(w http.ResponseWriter, err error) {
	e := AsError(err)
	writeJSON(w, e.Status, errorBody{e})
}

// writeJSON answers with v, indented, because people read the API with curl too.
func writeJSON(w http.ResponseWriter, status int, v any) {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		status = http.StatusInternalServerError
		b, _ = json.Marshal(errorBody{AsError(fmt.Errorf("encoding the answer: %w", err))})
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	w.Write(append(b, '\n'))
}

// maxListedNames is how many names a refusal lists.
const maxListedNames = 12

// UnknownNameError is the refusal of a name that nothing of a kind has: node, group or resource. names are those that there are.
func UnknownNameError(kind, name string, names []string) *Error {
	hint := fmt.Sprintf("the %ss are: %s", kind, strings.Join(names, ", "))
	switch {
	case len(names) == 0:
		hint = fmt.Sprintf("there is no %s yet: `hactl apply cluster.toml`", kind)
	case len(names) > maxListedNames:
		hint = fmt.Sprintf("`hactl %s list` shows all", kind)
	}
	if name == "" {
		return Errorf(CodeNotFound, hint, "name the %s", kind)
	}
	if meant := text.DidYouMean(name, names); meant != "" {
		hint = meant + " " + hint
	}
	return Errorf(CodeNotFound, hint, "there is no %s %q", kind, name)
}
