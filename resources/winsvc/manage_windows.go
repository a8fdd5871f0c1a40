package winsvc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"unsafe"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/registry"
	"golang.org/x/sys/windows/svc"
	"golang.org/x/sys/windows/svc/mgr"

	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
	"hacluster/resources"
)

// savedSettingsKey is the registry key that stores the original settings of each service that the cluster
// manages.
const savedSettingsKey = `SOFTWARE\had\services`

// settings are those service settings that can make Windows start a service outside the cluster's control.
type settings struct {
	StartType uint32
	Actions   []mgr.RecoveryAction `json:",omitempty"`
	Reset     uint32               `json:",omitempty"` // seconds after which the failure count is reset
}

// startTypeOf returns the start type of a service. mgr.Service.Config is not used, because it also queries
// settings that Wine does not implement.
func startTypeOf(s *mgr.Service) (uint32, error) {
	b := make([]byte, 8192) // This is the documented maximum size.
	c := (*windows.QUERY_SERVICE_CONFIG)(unsafe.Pointer(&b[0]))
	var n uint32
	if err := windows.QueryServiceConfig(s.Handle, c, uint32(len(b)), &n); err != nil {
		return 0, fmt.Errorf("querying the settings of service %s: %w", s.Name, err)
	}
	return c.StartType, nil
}

// recoveryActions returns the actions that Windows takes when the service crashes, and their reset period in
// seconds.
func recoveryActions(s *mgr.Service) (actions []mgr.RecoveryAction, reset uint32, err error) {
	if actions, err = s.RecoveryActions(); err == nil {
		reset, err = s.ResetPeriod()
	}
	if errors.Is(err, windows.ERROR_INVALID_LEVEL) { // Wine has no recovery actions.
		return nil, 0, nil
	}
	return actions, reset, err
}

// disableAutoStart keeps Windows from starting the service after a crash and, unless it runs on every node,
// at boot. It saves the original settings for restoreSettings.
func disableAutoStart(s *mgr.Service, everyNode bool) error {
	start, err := startTypeOf(s)
	if err != nil {
		return err
	}
	actions, reset, err := recoveryActions(s)
	if err != nil {
		return fmt.Errorf("querying the recovery actions of service %s: %w", s.Name, err)
	}
	atBoot := start == windows.SERVICE_AUTO_START && !everyNode
	if !atBoot && len(actions) == 0 {
		return nil
	}
	if err := saveSettings(s.Name, settings{start, actions, reset}); err != nil {
		return fmt.Errorf("saving the original settings of service %s: %w", s.Name, err)
	}
	if atBoot {
		err = setStartType(s, windows.SERVICE_DEMAND_START)
	}
	if len(actions) > 0 {
		err = errors.Join(err, s.ResetRecoveryActions())
	}
	if err != nil {
		return fmt.Errorf("changing the startup and recovery settings of service %s: %w", s.Name, err)
	}
	return nil
}

// restoreSettings undoes disableAutoStart.
func restoreSettings(s *mgr.Service) error {
	saved, ok, err := loadSettings(s.Name)
	if err != nil || !ok {
		return err
	}
	if start, e := startTypeOf(s); e != nil || start == windows.SERVICE_DEMAND_START {
		err = errors.Join(e, setStartType(s, saved.StartType))
	}
	if len(saved.Actions) > 0 {
		err = errors.Join(err, s.SetRecoveryActions(saved.Actions, saved.Reset))
	}
	if err != nil {
		return fmt.Errorf("restoring the original settings of service %s: %w", s.Name, err)
	}
	return deleteSavedSettings(s.Name)
}

func setStartType(s *mgr.Service, t uint32) error {
	return windows.ChangeServiceConfig(s.Handle, windows.SERVICE_NO_CHANGE, t, windows.SERVICE_NO_CHANGE, nil, nil, nil,
		nil, nil, nil, nil)
}

// saveSettings merges the current settings into the saved ones, so that a value which the cluster has set
// never replaces the administrator's value.
func saveSettings(name string, current settings) error {
	saved, known, err := loadSettings(name)
	if err != nil {
		return err
	}
	if known {
		if current.StartType != windows.SERVICE_AUTO_START {
			current.StartType = saved.StartType
		}
		if len(current.Actions) == 0 {
			current.Actions, current.Reset = saved.Actions, saved.Reset
		}
	}
	k, _, err := registry.CreateKey(registry.LOCAL_MACHINE, savedSettingsKey, registry.SET_VALUE)
	if err != nil {
		return err
	}
	defer k.Close()
	b, err := json.Marshal(current)
	if err != nil {
		return err
	}
	return k.SetStringValue(name, string(b))
}

func loadSettings(name string) (saved settings, ok bool, err error) {
	k, err := registry.OpenKey(registry.LOCAL_MACHINE, savedSettingsKey, registry.QUERY_VALUE)
	if errors.Is(err, registry.ErrNotExist) {
		return saved, false, nil
	}
	if err != nil {
		return saved, false, err
	}
	defer k.Close()
	text, _, err := k.GetStringValue(name)
	if errors.Is(err, registry.ErrNotExist) {
		return saved, false, nil
	}
	if err == nil {
		err = json.Unmarshal([]byte(text), &saved)
	}
	return saved, err == nil, err
}

func deleteSavedSettings(name string) error {
	k, err := registry.OpenKey(registry.LOCAL_MACHINE, savedSettingsKey, registry.SET_VALUE)
	if err != nil {
		return err
	}
	defer k.Close()
	return k.DeleteValue(name)
}

// UnmanageAll restores the settings of all services that were taken over on this machine, and returns their names.
func UnmanageAll() (services []string, err error) {
	k, err := registry.OpenKey(registry.LOCAL_MACHINE, savedSettingsKey, registry.QUERY_VALUE)
	if errors.Is(err, registry.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	names, err := k.ReadValueNames(-1)
	k.Close()
	for _, name := range names {
		if e := disown(name); e != nil {
			err = errors.Join(err, e)
		} else {
			services = append(services, name)
		}
	}
	return services, err
}

// disown restores the settings of a service. If the service has been deleted, it only discards the saved
// settings.
func disown(name string) error {
	err := withService(name, restoreSettings)
	if errors.Is(err, windows.ERROR_SERVICE_DOES_NOT_EXIST) {
		return deleteSavedSettings(name)
	}
	return err
}

// Adopt implements resources.Adopter.
func (d *driver) Adopt(context.Context) error {
	err := withService(d.spec.Unit, func(s *mgr.Service) error {
		st, err := queryStatus(s)
		if err == nil {
			err = trackProcesses(s.Name, st)
		}
		return errors.Join(disableAutoStart(s, d.spec.EveryNode), err)
	})
	if errors.Is(err, windows.ERROR_SERVICE_DOES_NOT_EXIST) { // Conditions reports the missing service.
		return nil
	}
	return err
}

// Disown implements resources.Adopter.
func (d *driver) Disown(context.Context) error {
	if _, ok, err := loadSettings(d.spec.Unit); err != nil || !ok {
		return err
	}
	return disown(d.spec.Unit)
}

// Conditions reports settings that make Windows start the service outside the cluster's control, or prevent its
// start.
func (d *driver) Conditions(context.Context) (found []incident.Condition) {
	subject := incident.Subject{Name: d.spec.Unit}
	err := withService(d.spec.Unit, func(s *mgr.Service) error {
		if start, err := startTypeOf(s); err == nil && start == windows.SERVICE_DISABLED {
			found = append(found, incident.New(catalog.ServiceDisabled, subject,
				"state", "disabled", "command", text.ManualStartupCommand(d.spec.Unit)))
			return nil
		}
		dependents, err := s.ListDependentServices(svc.AnyActivity)
		for _, name := range dependents {
			e := withService(name, func(other *mgr.Service) error {
				if start, err := startTypeOf(other); err != nil || start != windows.SERVICE_AUTO_START {
					return err
				}
				found = append(found, incident.New(catalog.ServiceStartsAtBoot, incident.Subject{Name: name},
					"dependency", d.spec.Unit, "command", text.ManualStartupCommand(name)))
				return nil
			})
			err = errors.Join(err, e)
		}
		return err
	})
	if len(found) == 0 && errors.Is(err, windows.ERROR_SERVICE_DOES_NOT_EXIST) {
		return []incident.Condition{incident.New(catalog.ServiceNotInstalled, subject)}
	}
	if err != nil && len(found) == 0 {
		return []incident.Condition{resources.SettingsUnchecked(err)}
	}
	return found
}
