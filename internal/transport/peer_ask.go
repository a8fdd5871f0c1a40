package transport

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

// ErrUnknown refuses a question that this agent does not know.
var ErrUnknown = errors.New("this agent does not know the question: upgrade it")

// Kind is a kind of question, with the types of question and answer.
type Kind[Q, A any] struct {
	Name   string // on the wire
	Prompt bool   // the answer waits for nothing: it is given where the question is read
}

// Refusal is the error of a peer that refuses to answer.
type Refusal struct{ Why string }

func (r Refusal) Error() string { return r.Why }

// Ask asks a peer and waits for its answer, at most for limit. Errors: Refusal; any other means that the peer was not
// reached, or did not answer.
func Ask[Q, A any](ctx context.Context, l *Links, peer string, kind Kind[Q, A], q Q,
	limit time.Duration) (answer A, err error) {
	body, err := json.Marshal(q)
	if err != nil {
		return answer, fmt.Errorf("encoding question: %w", err)
	}
	f, err := l.to(peer).call(ctx, frame{Kind: kind.Name, Body: body}, limit)
	if err != nil {
		return answer, err
	}
	if err := json.Unmarshal(f.Body, &answer); err != nil {
		return answer, fmt.Errorf("decoding the answer of %s: %w", peer, err)
	}
	return answer, nil
}
