package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"hacluster/internal/base/text"
)

// Error describes a failed request. It is sent as {"error": {...}}.
type Error struct {
	Status  int      `json:"-"` // The HTTP status. If it is 0, Code determines it.
	Code    Code     `json:"code"`
	Message string   `json:"message"`           // What failed and why.
	Hint    string   `json:"hint,omitempty"`    // What the user can do about it.
	Details []string `json:"details,omitempty"` // The individual problems, for example one for each error in a file.
	// For errors in a configuration file, the line of each item of Details. It is 0 for an item without a line.
	Lines []int `json:"lines,omitempty"`
	// Retryable means that the request never reached a leader, so it is safe to retry.
	Retryable bool `json:"retryable,omitempty"`
	// InProgress accompanies the code not-ready while the cluster is working on what the request needs. Repeat the request.
	InProgress bool `json:"in_progress,omitempty"`

	cause error // The local cause, which is never sent.
}

// Code classifies an Error for scripts. Messages and hints may change between releases, but codes do not.
type Code string

const (
	CodeNoQuorum Code = "no-quorum" // The cluster cannot make decisions now.
	CodeNotFound Code = "not-found"
	CodeMethod   Code = "method-not-allowed"
	CodeInvalid  Code = "invalid" // The request is malformed. Error.Details may list the problems.
	CodeTooLarge Code = "too-large"
	CodeRefused  Code = "refused" // The state of the cluster does not allow the request.
	// CodeNotReady means that nothing was changed and that the same request will be accepted later.
	CodeNotReady     Code = "not-ready"
	CodeUnauthorized Code = "unauthorized"
	CodeTimeout      Code = "timeout" // The outcome is unknown.
	CodeInternal     Code = "internal"
	CodeUnreachable  Code = "unreachable" // No agent responded. Only the client uses this code.
)

// codeDefaults holds the HTTP status and the default hint of each code.
var codeDefaults = map[Code]struct {
	status int
	hint   string
}{
	CodeNoQuorum:     {http.StatusServiceUnavailable, "run `hactl status` to see which nodes are down, and start them"},
	CodeNotFound:     {http.StatusNotFound, "check the name. `hactl status` lists all nodes and groups"},
	CodeMethod:       {http.StatusMethodNotAllowed, "use one of the methods in the Allow header"},
	CodeInvalid:      {http.StatusBadRequest, "correct the request and send it again"},
	CodeTooLarge:     {http.StatusRequestEntityTooLarge, "send at most 2 MiB"},
	CodeRefused:      {http.StatusConflict, "run `hactl status` to check the current state, then try again"},
	CodeNotReady:     {http.StatusConflict, "wait a moment, then try again"},
	CodeUnauthorized: {http.StatusForbidden, "use a certificate or a token of this cluster"},
	CodeTimeout: {http.StatusGatewayTimeout,
		"the request may have taken effect. Check `hactl status` before you try again"},
	CodeInternal: {http.StatusInternalServerError,
		"this is an internal error of the agent. Check its log with `" + text.LogCommand("had") + "` and report the problem"},
	CodeUnreachable: {http.StatusBadGateway, "check that the agent is running: `" + text.StatusCommand("had") + "`"},
}

// Errorf returns an Error with a formatted message. An empty hint selects the default hint of the code.
func Errorf(code Code, hint, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...), Hint: hint}
}

// RetryableErrorf returns a CodeNoQuorum error for a request that had no effect and can be retried, for example
// during an election.
func RetryableErrorf(hint, format string, args ...any) *Error {
	e := Errorf(CodeNoQuorum, hint, format, args...)
	e.Retryable = true
	return e
}

// Error returns the message alone; Hint and Details are for the caller to print.
func (e *Error) Error() string { return e.Message }

// Unwrap returns the local error behind a timeout or an unreachable agent, if any.
func (e *Error) Unwrap() error { return e.cause }

// AsError converts err into an Error whose status, code, message and hint are all set. It returns nil for
// nil. Context errors get CodeTimeout, and other errors that wrap no *Error get CodeInternal.
func AsError(err error) *Error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*Error](err); ok {
		c := *e
		if prefix, ok := strings.CutSuffix(err.Error(), e.Message); ok && prefix != "" {
			c.Message = err.Error() // Keep the context that wrapping added.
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
		e.Message = "the agent returned no error message (" + string(e.Code) + ")"
	}
	return e
}

// errorBody is the JSON object around an Error.
type errorBody struct {
	Error *Error `json:"error"`
}

// Respond writes err in the API's error format or, if err is nil, v as JSON.
func Respond(w http.ResponseWriter, v any, err error) {
	if err != nil {
		writeError(w, err)
		return
	}
	writeJSON(w, http.StatusOK, v)
}

func writeError(w http.ResponseWriter, err error) {
	e := AsError(err)
	writeJSON(w, e.Status, errorBody{e})
}

// writeJSON writes v as the response. The JSON is indented for people who use curl.
func writeJSON(w http.ResponseWriter, status int, v any) {
	b, err := json.MarshalIndent(WithTexts(v), "", "  ")
	if err != nil {
		status = http.StatusInternalServerError
		b, _ = json.Marshal(errorBody{AsError(fmt.Errorf("encoding the response: %w", err))})
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	w.Write(append(b, '\n'))
}

// maxListedNames is the maximum number of names that a hint lists.
const maxListedNames = 12

// UnknownNameError returns a CodeNotFound error whose hint suggests the existing names. kind is "node",
// "group" or "resource".
func UnknownNameError(kind, name string, names []string) *Error {
	hint := fmt.Sprintf("available %ss: %s", kind, strings.Join(names, ", "))
	switch {
	case len(names) == 0:
		hint = fmt.Sprintf("no %s is configured yet. Add one to cluster.toml and run `hactl apply cluster.toml`", kind)
	case len(names) > maxListedNames:
		hint = fmt.Sprintf("run `hactl %s list` to see all names", kind)
	}
	if name == "" {
		return Errorf(CodeNotFound, hint, "the %s name is missing", kind)
	}
	if meant := text.DidYouMean(name, names); meant != "" {
		hint = meant + " " + hint
	}
	return Errorf(CodeNotFound, hint, "%s %q does not exist", kind, name)
}
