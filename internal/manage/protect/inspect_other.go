//go:build !linux && !windows

package protect

import (
	"context"
	"errors"
	"net/url"
)

// Inspect returns errors.ErrUnsupported, because it needs systemd or Windows.
func Inspect(context.Context, []string, *url.URL) (Machine, error) {
	return Machine{}, errors.ErrUnsupported
}
