package winsvc

import (
	"errors"
	"fmt"

	"golang.org/x/sys/windows/registry"
)

// ReadAccount returns the name of the account under which a service runs. An empty name means SYSTEM.
func ReadAccount(service string) (string, error) {
	key, err := registry.OpenKey(registry.LOCAL_MACHINE, `SYSTEM\CurrentControlSet\Services\`+service, registry.QUERY_VALUE)
	if err != nil {
		return "", fmt.Errorf("reading the account of service %s: %w", service, err)
	}
	defer key.Close()

	name, _, err := key.GetStringValue("ObjectName")
	if errors.Is(err, registry.ErrNotExist) {
		return "", nil
	}
	return name, err
}
