package notify

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"slices"

	"hacluster/internal/base/secret"
	"hacluster/internal/base/text"
)

// rejectedError marks a failure that is specific to one message, so that retrying is unlikely to help.
type rejectedError struct{ error }

func (r rejectedError) Unwrap() error { return r.error }

func isRejected(err error) bool { return errors.As(err, &rejectedError{}) }

// maxResponseBytes limits how much of a response is shown to users.
const maxResponseBytes = 200

// send delivers one message and returns the receiver's response. Secrets are redacted from both results.
func (r Receiver) send(ctx context.Context, m Message) (response string, err error) {
	secrets, err := r.readSecrets()
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	switch r.Type {
	case Webhook:
		response, err = r.sendWebhook(ctx, m, secrets)
	case Command:
		response, err = r.runCommand(ctx, m)
	case Mail:
		response, err = r.sendMail(ctx, m, secrets)
	default:
		return "", fmt.Errorf("this version of had does not support the receiver type %q", r.Type)
	}
	sanitize := func(s string) string {
		return text.Abbreviate(secret.Redact(secret.RedactKnown(s, secrets)), maxResponseBytes)
	}
	if err != nil {
		// A webhook URL is often a secret, and libraries include URLs in their errors.
		redacted := errors.New(sanitize(err.Error()))
		if isRejected(err) {
			return "", rejectedError{redacted}
		}
		return "", redacted
	}
	return sanitize(response), nil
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
