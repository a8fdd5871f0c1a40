//go:build !linux

package protect

import (
	"context"
	"errors"
)

// Inspect returns errors.ErrUnsupported, because it needs systemd.
func Inspect(context.Context, string) (Service, error) { return Service{}, errors.ErrUnsupported }
