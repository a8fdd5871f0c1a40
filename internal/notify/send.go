package notify

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"slices"

	"hacluster/internal/secret"
	"hacluster/internal/text"
)

// refused is an error of this message only: the receiver responds, and does not take it. Another try is of little use.
type refused struct{ error }

func (r refused) Unwrap() error { return r.error }

// maxAnswer is how much of an answer is kept for people, in bytes.
const maxAnswer = 200

// send delivers one message, and returns what the receiver has answered. Secrets are in neither result.
func (r Receiver) send(ctx context.Context, m Message) (answer string, err error) {
	secrets, err := r.secrets()
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	switch r.Type {
	case Webhook:
		answer, err = r.post(ctx, m, secrets)
	case Command:
		answer, err = r.run(ctx, m)
	case Mail:
		answer, err = r.mail(ctx, m, secrets)
	default:
		return "", fmt.Errorf("type %q is unknown to this version", r.Type)
	}
	shown := func(theText string) string {
		return text.Abbreviate(secret.Redact(secret.RedactKnown(theText, secrets)), maxAnswer)
	}
	if err != nil {
		// an address of a webhook is mostly a secret, and libraries write it into their errors
		hidden := errors.New(shown(err.Error()))
		if errors.As(err, &refused{}) {
			return "", refused{hidden}
		}
		return "", hidden
	}
	return shown(answer), nil
}

// secrets reads all of them.
func (r Receiver) secrets() (map[string]string, error) {
	values, errs := map[string]string{}, []error{}
	for _, name := range slices.Sorted(maps.Keys(r.Secrets)) {
		value, err := secret.Read(r.Secrets[name])
		if err != nil {
			errs = append(errs, fmt.Errorf("reading the secret %s: %w", name, err))
		}
		values[name] = value
	}
	return values, errors.Join(errs...)
}

// check returns why this node could not tell the receiver anything; nil: nothing is known against it.
func (r Receiver) check() error {
	if _, err := r.secrets(); err != nil {
		return err
	}
	if r.Type == Command {
		if _, err := exec.LookPath(r.Command[0]); err != nil {
			return err
		}
	}
	return nil
}
