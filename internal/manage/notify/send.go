package notify

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"

	"hacluster/internal/base/secret"
	"hacluster/internal/base/text"
)

// rejectedError marks a failure that is specific to one message, so that retrying is unlikely to help.
type rejectedError struct{ error }

func (r rejectedError) Unwrap() error { return r.error }

func isRejected(err error) bool { return errors.As(err, &rejectedError{}) }

// maxResponseBytes limits how much of a response is shown to users.
const maxResponseBytes = 200

// advisedError is a failure with a likely cause. The advice is shown in full, however long the receiver's reply is.
type advisedError struct {
	error
	advice string
}

func (a advisedError) Unwrap() error { return a.error }

// send delivers one message and returns the receiver's response. Secrets are redacted from both results.
func (r Receiver) send(ctx context.Context, m Message) (response string, err error) {
	return r.deliver(ctx, m, func() {})
}

// deliver is like send. It calls onSlow if it still waits for the receiver's confirmation after r.Timeout.
func (r Receiver) deliver(ctx context.Context, m Message, onSlow func()) (response string, err error) {
	secrets, err := r.readSecrets()
	if err != nil {
		return "", err
	}
	ctx, limit, stop := withDeadline(ctx, r.Timeout, onSlow)
	defer stop()
	switch r.Type {
	case Webhook:
		response, err = r.sendWebhook(ctx, limit, m.withoutMarkup(), secrets)
	case Command:
		response, err = r.runCommand(ctx, m.withoutMarkup())
	case Mail:
		response, err = r.sendMail(ctx, limit, m, secrets)
	default:
		return "", fmt.Errorf("this version of had does not support the receiver type %q", r.Type)
	}

	// A webhook URL is often a secret, and libraries include URLs in their errors.
	sanitize := func(s string) string {
		return text.Abbreviate(secret.Redact(secret.RedactKnown(s, secrets)), maxResponseBytes)
	}
	if err == nil {
		return sanitize(response), nil
	}
	shown := sanitize(err.Error())
	advice := findAdvice(err)
	for _, name := range slices.Sorted(maps.Keys(secrets)) {
		advice = strings.Trim(advice+". "+secret.NoteHiddenMistake(r.Secrets[name], secrets[name]), ". ")
	}
	if advice != "" {
		shown = strings.TrimSuffix(shown, ".") + ". " + advice
	}
	if isRejected(err) {
		return "", rejectedError{errors.New(shown)}
	}
	return "", errors.New(shown)
}

// findAdvice returns what to do about a failure, or "".
func findAdvice(err error) string {
	if errors.As(err, &x509.UnknownAuthorityError{}) {
		return "If your company has its own CA or inspects TLS, install its CA certificate on every node"
	}
	advised, _ := errors.AsType[advisedError](err)
	return advised.advice
}

// readSecrets returns the value of each secret by name.
func (r Receiver) readSecrets() (map[string]string, error) {
	values, errs := map[string]string{}, []error{}
	for _, name := range slices.Sorted(maps.Keys(r.Secrets)) {
		value, err := secret.Read(r.Secrets[name])
		if err != nil {
			errs = append(errs, fmt.Errorf("reading secret %q: %w", name, err))
		}
		values[name] = value
	}
	return values, errors.Join(errs...)
}

// checkPrerequisites returns an error if a secret or the command is unavailable on this node.
func (r Receiver) checkPrerequisites() error {
	if _, err := r.readSecrets(); err != nil {
		return err
	}
	if r.Type == Command {
		if _, err := exec.LookPath(r.Command[0]); err != nil {
			return err
		}
	}
	return nil
}
