package transport

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

// ErrUnknownMethod refuses a question that this agent does not know.
var ErrUnknownMethod = errors.New("this agent does not know the question: upgrade it")

// Method is a kind of question, with the types of question and answer.
type Method[Q, A any] struct {
	Name   string // on the wire
	Inline bool   // the answer waits for nothing: it is given where the question is read
}

// RemoteError is the error of a peer that refuses to answer.
type RemoteError struct{ Message string }

func (r RemoteError) Error() string { return r.Message }

// Call asks a peer and waits for its answer, at most for limit. Errors: Refusal; any other means that the peer was not
// reached, or did not answer.
func Call[Q, A any](ctx context.Context, client *Client, peer string, method Method[Q, A], request Q,
	timeout time.Duration) (response A, err error) {
	body, err := json.Marshal(request)
	if err != nil {
		return response, fmt.Errorf("encoding question: %w", err)
	}
	f, err := client.forPeer(peer).call(ctx, frame{Method: method.Name, Body: body}, timeout)
	if err != nil {
		return response, err
	}
	if err := json.Unmarshal(f.Body, &response); err != nil {
		return response, fmt.Errorf("decoding the answer of %s: %w", peer, err)
	}
	return response, nil
}
