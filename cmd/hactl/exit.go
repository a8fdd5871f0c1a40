package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/text"
	"hacluster/internal/base/textfile"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/lifecycle"
)

// The exit codes are a stable interface, which docs/reference/exit-codes.md and the help document.
const (
	exitOK          = 0
	exitFailed      = 1
	exitDown        = 2
	exitUsage       = 64
	exitUnreachable = 69
	exitTimeout     = 124
)

// errorResult is the JSON form of an error.
type errorResult struct {
	*api.Error
	*rollbackOutcome              // It is set for codeRolledBack.
	Moves            []moveResult `json:"moves,omitempty"`
}

// reportError prints the error, if any, and returns the exit code.
func (e *env) reportError(err error) int {
	if err == nil {
		return exitOK
	}
	if code, ok := asExitCode(err); ok {
		return code
	}
	code, shown := classifyError(err)
	if e.JSON {
		failure := errorResult{Error: shown, Moves: e.moves.results()}
		if rollback, ok := errors.AsType[*rollbackError](err); ok {
			failure.rollbackOutcome = &rollback.outcome
		}
		json.NewEncoder(e.Err).Encode(map[string]errorResult{"error": failure})
		return code
	}
	fmt.Fprintf(e.Err, "hactl: %s\n", e.fold(shown.Message, 7))
	for _, f := range shown.Details {
		e.progressf("  %s", sanitize(f))
	}
	if shown.Hint != "" {
		fmt.Fprintf(e.Err, "  what to do: %s\n", e.fold(shown.Hint, 14))
	}
	return code
}

// classifyError returns the exit code and the message for an error.
func classifyError(err error) (int, *api.Error) {
	if local, ok := errors.AsType[*localError](err); ok {
		shown := &api.Error{Code: cmp.Or(local.code, api.CodeRefused), Message: local.Error(), Hint: local.hint,
			Details: local.faults}
		if local.code == lifecycle.CodeUsage {
			return exitUsage, shown
		}
		return exitFailed, shown
	}
	if untrusted, ok := errors.AsType[*fsutil.UntrustedError](err); ok {
		return exitFailed, &api.Error{Code: api.CodeRefused, Message: err.Error(), Hint: untrusted.Remedy()}
	}
	shown := api.AsError(err)
	var refused *api.Error
	if !errors.As(err, &refused) && shown.Code == api.CodeInternal {
		// The error is not from the agent, so it is probably a local file error.
		shown.Code, shown.Hint = api.CodeRefused, "check the free disk space and the file permissions, then try again"
		switch {
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, textfile.ErrTooLong):
			shown.Hint = "check that the path is correct"
		case errors.Is(err, fs.ErrPermission):
			shown.Hint = "run hactl as " + text.AdminAccount
		}
	}
	switch shown.Code {
	case lifecycle.CodeUsage:
		return exitUsage, shown
	case api.CodeUnreachable:
		return exitUnreachable, shown
	case api.CodeTimeout:
		return exitTimeout, shown
	case api.CodeNoQuorum:
		return exitDown, shown
	}
	return exitFailed, shown
}

// localError is an error with a hint that originates in hactl rather than in an agent.
type localError struct {
	err    error
	hint   string
	faults []string
	code   api.Code // The default is api.CodeRefused.
}

func (l *localError) Error() string { return l.err.Error() }

func (l *localError) Unwrap() error { return l.err }

func refusef(hint, format string, args ...any) error {
	return &localError{err: fmt.Errorf(format, args...), hint: hint}
}

// usagef returns a command line error, which results in exit code 64 (EX_USAGE in sysexits.h).
func usagef(hint, format string, args ...any) error {
	return &localError{err: fmt.Errorf(format, args...), hint: hint, code: lifecycle.CodeUsage}
}

// exitError sets the exit code without printing a message. Commands use it when their output already shows
// the problem.
type exitError int

func (e exitError) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// asExitCode returns the code of an exitError, and false for other errors.
func asExitCode(err error) (int, bool) {
	var x exitError
	ok := errors.As(err, &x)
	return int(x), ok
}

// watchResult returns the result of a command that runs until it is stopped: nil if Ctrl-C canceled ctx, and
// otherwise the timeout exit code.
func watchResult(ctx context.Context) error {
	if ctx.Err() != nil && !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return nil
	}
	return exitError(exitTimeout)
}
