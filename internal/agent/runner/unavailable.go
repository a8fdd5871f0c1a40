package runner

import (
	"context"
	"errors"
	"fmt"

	"hacluster/resources"
)

var errWitness = errors.New("a witness runs nothing")

// undriven replaces the driver of a resource that this node cannot drive, such as a systemd unit on a node without
// systemd. Each call returns the error; nothing of the resource can be running.
type undriven struct{ err error }

func (u undriven) Start(context.Context, uint64) error { return u.err }
func (u undriven) Stop(context.Context, uint64) error  { return nil }
func (u undriven) Kill(context.Context) error          { return nil }
func (u undriven) Status(context.Context) (resources.Status, error) {
	return resources.Status{Detail: fmt.Sprint(u.err)}, nil
}
