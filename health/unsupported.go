//go:build !linux && !windows

package health

import (
	"context"
	"errors"
	"net/netip"
)

// The agent does not run on these systems. This file only lets hactl compile there.

func newProcessCheck(Spec, UnitStateFunc) CheckFunc {
	return func(context.Context) Observation { return observef(Skip, "%v", errors.ErrUnsupported) }
}

func sendEchoRequests(context.Context, netip.Addr) error { return errors.ErrUnsupported }
