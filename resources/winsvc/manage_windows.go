package winsvc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unsafe"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/registry"
	"golang.org/x/sys/windows/svc"
	"golang.org/x/sys/windows/svc/mgr"

	"hacluster/internal/text"
)

// takenKey has a value for each service whose settings the cluster has taken over: what they were before.
const takenKey = `SOFTWARE\had\services`

// settings are what makes Windows start a service without the cluster.
type settings struct {
	StartType uint32
	Actions   []mgr.RecoveryAction `json:",omitempty"`
	Reset     uint32               `json:",omitempty"` // seconds after which failures are forgotten
}

// startTypeOf returns when Windows starts a service. mgr.Service.Config also asks for what only Windows knows, and wine
// does not.
func startTypeOf(s *mgr.Service) (uint32, error) {
	b := make([]byte, 8192) // the most that this call returns
	c := (*windows.QUERY_SERVICE_CONFIG)(unsafe.Pointer(&b[0]))
	var n uint32
	if err := windows.QueryServiceConfig(s.Handle, c, uint32(len(b)), &n); err != nil {
		return 0, fmt.Errorf("asking for the settings of the service %s: %w", s.Name, err)
	}
	return c.StartType, nil
}

// recovery returns what Windows does when the service crashes.
func recovery(s *mgr.Service) (actions []mgr.RecoveryAction, reset uint32, err error) {
	if actions, err = s.RecoveryActions(); err == nil {
		reset, err = s.ResetPeriod()
	}
	if errors.Is(err, windows.ERROR_INVALID_LEVEL) { // wine has no recovery actions
		return nil, 0, nil
	}
	return actions, reset, err
}

// take keeps Windows from starting the service without the cluster: at boot, unless it runs on every node, and after a
// crash. It keeps the former settings for give. If there is nothing to change, it does nothing.
func take(s *mgr.Service, everyNode bool) error {
	start, err := startTypeOf(s)
	if err != nil {
		return err
	}
	actions, reset, err := recovery(s)
	if err != nil {
		return fmt.Errorf("asking for the recovery actions of the service %s: %w", s.Name, err)
	}
	atBoot := start == windows.SERVICE_AUTO_START && !everyNode
	if !atBoot && len(actions) == 0 {
		return nil
	}
	if err := remember(s.Name, settings{start, actions, reset}); err != nil {
		return fmt.Errorf("keeping the settings of the service %s: %w", s.Name, err)
	}
	if atBoot {
		err = setStartType(s, windows.SERVICE_DEMAND_START)
	}
	if len(actions) > 0 {
		err = errors.Join(err, s.ResetRecoveryActions())
	}
	if err != nil {
		return fmt.Errorf("taking the service %s over: %w", s.Name, err)
	}
	return nil
}

// give restores the settings that take has changed.
func give(s *mgr.Service) error {
	was, ok, err := remembered(s.Name)
	if err != nil || !ok {
		return err
	}
	if start, e := startTypeOf(s); e != nil || start == windows.SERVICE_DEMAND_START {
		err = errors.Join(e, setStartType(s, was.StartType))
	}
	if len(was.Actions) > 0 {
		err = errors.Join(err, s.SetRecoveryActions(was.Actions, was.Reset))
	}
	if err != nil {
		return fmt.Errorf("giving the service %s back: %w", s.Name, err)
	}
	return forget(s.Name)
}

func setStartType(s *mgr.Service, t uint32) error {
	return windows.ChangeServiceConfig(s.Handle, windows.SERVICE_NO_CHANGE, t, windows.SERVICE_NO_CHANGE, nil, nil, nil,
		nil, nil, nil, nil)
}

// remember adds to what is kept already: a setting that the cluster has changed is no setting of the administrator.
func remember(name string, now settings) error {
	was, known, err := remembered(name)
	if err != nil {
		return err
	}
	if known {
		if now.StartType != windows.SERVICE_AUTO_START {
			now.StartType = was.StartType
		}
		if len(now.Actions) == 0 {
			now.Actions, now.Reset = was.Actions, was.Reset
		}
	}
	k, _, err := registry.CreateKey(registry.LOCAL_MACHINE, takenKey, registry.SET_VALUE)
	if err != nil {
		return err
	}
	defer k.Close()
	b, err := json.Marshal(now)
	if err != nil {
		return err
	}
	return k.SetStringValue(name, string(b))
}

func remembered(name string) (was settings, ok bool, err error) {
	k, err := registry.OpenKey(registry.LOCAL_MACHINE, takenKey, registry.QUERY_VALUE)
	if errors.Is(err, registry.ErrNotExist) {
		return was, false, nil
	}
	if err != nil {
		return was, false, err
	}
	defer k.Close()
	text, _, err := k.GetStringValue(name)
	if errors.Is(err, registry.ErrNotExist) {
		return was, false, nil
	}
	if err == nil {
		err = json.Unmarshal([]byte(text), &was)
	}
	return was, err == nil, err
}

func forget(name string) error {
	k, err := registry.OpenKey(registry.LOCAL_MACHINE, takenKey, registry.SET_VALUE)
	if err != nil {
		return err
	}
	defer k.Close()
	return k.DeleteValue(name)
}

// UnmanageAll restores the settings of all services that were taken over on this machine, and returns their names.
func UnmanageAll() (services []string, err error) {
	k, err := registry.OpenKey(registry.LOCAL_MACHINE, takenKey, registry.QUERY_VALUE)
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

// disown gives a service back. One that was removed needs nothing.
func disown(name string) error {
	err := withService(name, give)
	if errors.Is(err, windows.ERROR_SERVICE_DOES_NOT_EXIST) {
		return forget(name)
	}
	return err
}

// Adopt implements resources.Adopter.
func (d *driver) Adopt(context.Context) error {
	err := withService(d.spec.Unit, func(s *mgr.Service) error {
		st, err := ask(s)
		if err == nil {
			err = gather(s.Name, st)
		}
		return errors.Join(take(s, d.spec.EveryNode), err)
	})
	if errors.Is(err, windows.ERROR_SERVICE_DOES_NOT_EXIST) { // Warnings says so
		return nil
	}
	return err
}

// Disown implements resources.Adopter.
func (d *driver) Disown(context.Context) error {
	if _, ok, err := remembered(d.spec.Unit); err != nil || !ok {
		return err
	}
	return disown(d.spec.Unit)
}

// Warnings names the settings by which Windows would start the service without the cluster, or could not start it.
func (d *driver) Warnings(ctx context.Context) (w []string) {
	if st, err := d.Status(ctx); err == nil && st.Ineligible != "" {
		return []string{strings.ToUpper(st.Ineligible[:1]) + st.Ineligible[1:]}
	}
	err := withService(d.spec.Unit, func(s *mgr.Service) error {
		dependents, err := s.ListDependentServices(svc.AnyActivity)
		for _, name := range dependents {
			e := withService(name, func(other *mgr.Service) error {
				if start, err := startTypeOf(other); err != nil || start != windows.SERVICE_AUTO_START {
					return err
				}
				w = append(w, fmt.Sprintf("Service %s starts with Windows, and %s with it, outside of the cluster; run: %s", name,
					d.spec.Unit, text.ManualStartupCommand(name)))
				return nil
			})
			err = errors.Join(err, e)
		}
		return err
	})
	if err != nil && len(w) == 0 {
		return []string{err.Error()}
	}
	return w
}
