//go:build !linux

package shares

import (
	"context"
	"errors"

	"hacluster/resources"
)

var errLinuxOnly = errors.New("shared_data is supported only on Linux")

// machine implements system for the operating systems on which nothing can be checked.
type machine struct{}

func (machine) mounts(int) (mountTable, error)            { return nil, errLinuxOnly }
func (machine) watchMounts(context.Context, func()) error { return errLinuxOnly }
func (machine) isConfigured(string) bool                  { return false }
func (machine) mount(context.Context, string) error       { return errLinuxOnly }
func (machine) keepMounted(context.Context, string) error { return errLinuxOnly }

func (machine) describe(context.Context, resources.Spec, string) (writer, error) {
	return writer{}, errLinuxOnly
}

func (machine) writtenMounts(int, string) []string { return nil }

func abortRequests(context.Context, mount) error { return errLinuxOnly }
