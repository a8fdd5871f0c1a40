package hold

import (
	"context"
	"net/netip"

	"hacluster/vip/internal/nl"
)

// Keeper is a stub, because connections cannot be held on Windows.
type Keeper struct{}

// NewKeeper returns the stub.
func NewKeeper(nl.Namespace, Config) *Keeper { return &Keeper{} }

// Supported always fails on Windows.
func Supported() error { return nl.ErrWindows }

// TakeDown does nothing.
func TakeDown(nl.Namespace) error { return nil }

// Adopt does nothing.
func (*Keeper) Adopt() {}

// Run does nothing.
func (*Keeper) Run(context.Context) {}

// SetGoals does nothing.
func (*Keeper) SetGoals(map[netip.Addr]Goal) {}

// State returns the zero State.
func (*Keeper) State(netip.Addr) State { return State{} }
