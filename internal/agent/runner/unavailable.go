package runner

import (
	"context"
	"errors"
	"fmt"

	"hacluster/resources"
)

var errWitness = errors.New("a witness cannot run resources")

// unavailableDriver stands in for the driver of a resource that cannot run on this node, such as a systemd
// unit on a node without systemd. Every start fails with err, and the resource is always stopped.
type unavailableDriver struct{ err error }

func (u unavailableDriver) Start(context.Context, uint64) error { return u.err }
func (u unavailableDriver) Stop(context.Context, uint64) error  { return nil }
func (u unavailableDriver) Kill(context.Context) error          { return nil }
func (u unavailableDriver) Status(context.Context) (resources.Status, error) {
	return resources.Status{Detail: fmt.Sprint(u.err)}, nil
}
