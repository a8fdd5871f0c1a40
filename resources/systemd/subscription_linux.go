package systemd

import (
	"context"
	"fmt"
	"sync"

	"github.com/godbus/dbus/v5"
)

// subscription is the connection on which the signals of all units arrive. All watchers share it, because the
// bus daemon allows only 256 connections per user and other programs also run as root.
type subscription struct {
	*dbus.Conn
	handlers sync.Map // the functions passed to OnSignal, keyed by their address
}

var (
	subscriptionLock   = make(chan struct{}, 1) // guards sharedSubscription; a channel, so that waiting can be canceled
	sharedSubscription *subscription            // opened on first use and reopened after it is lost
)

// subscribeToUnit returns the shared subscription, and keeps the unit loaded until release is called.
func subscribeToUnit(ctx context.Context, unit string) (s *subscription, release func(), err error) {
	select {
	case subscriptionLock <- struct{}{}:
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
	defer func() { <-subscriptionLock }()
	ctx, cancel := context.WithTimeout(ctx, 3*dialTimeout)
	defer cancel()
	s = sharedSubscription
	if s == nil || !s.Connected() {
		if s, err = openSubscription(ctx); err != nil {
			return nil, nil, err
		}
		sharedSubscription = s
	}
	// While a client references a unit, systemd keeps the result of its last run. RefUnit fails for a missing
	// unit and on the private socket. It is called under the lock, because the bus refuses more than 128
	// pending calls.
	systemd := s.Object(busName, managerPath)
	if err := systemd.CallWithContext(ctx, managerInterface+".RefUnit", 0, unit).Err; dbusErrorName(err) != "" {
		return s, func() {}, nil
	}
	// Even a canceled call may have taken the reference.
	return s, func() { systemd.Go(managerInterface+".UnrefUnit", dbus.FlagNoReplyExpected, nil, unit) }, nil
}

func openSubscription(ctx context.Context) (*subscription, error) {
	s := &subscription{}
	c, direct, err := dial(ctx, dbus.WithIncomingInterceptor(s.dispatch))
	if err == nil && !direct { // The private socket delivers signals without a subscription.
		err = requestSignals(ctx, c)
	}
	if err != nil {
		return nil, err
	}
	s.Conn = c
	return s, nil
}

// requestSignals subscribes to unit changes, reloads and restarts of systemd. After an error it closes the
// connection.
func requestSignals(ctx context.Context, c *dbus.Conn) error {
	for _, match := range [][]dbus.MatchOption{
		{dbus.WithMatchSender(busName), dbus.WithMatchPathNamespace(managerPath + "/unit"),
			dbus.WithMatchInterface("org.freedesktop.DBus.Properties"), dbus.WithMatchMember("PropertiesChanged")},
		{dbus.WithMatchSender(busName), dbus.WithMatchInterface(managerInterface), dbus.WithMatchMember("Reloading")},
		{dbus.WithMatchSender("org.freedesktop.DBus"), dbus.WithMatchMember("NameOwnerChanged"), dbus.WithMatchArg(0, busName)},
	} {
		if err := c.AddMatchSignalContext(ctx, match...); err != nil {
			c.Close()
			return fmt.Errorf("registering for systemd signals: %w", err)
		}
	}
	if err := c.Object(busName, managerPath).CallWithContext(ctx, managerInterface+".Subscribe", 0).Err; err != nil {
		c.Close()
		return fmt.Errorf("subscribing to systemd: %w", err)
	}
	return nil
}

// dispatch passes a signal to the handlers. It runs before any later message is delivered, including method
// replies.
func (s *subscription) dispatch(m *dbus.Message) {
	if m.Type != dbus.TypeSignal {
		return
	}
	path, _ := m.Headers[dbus.FieldPath].Value().(dbus.ObjectPath)
	iface, _ := m.Headers[dbus.FieldInterface].Value().(string)
	member, _ := m.Headers[dbus.FieldMember].Value().(string)
	sig := &dbus.Signal{Path: path, Name: iface + "." + member, Body: m.Body}
	s.handlers.Range(func(_, handle any) bool {
		handle.(func(*dbus.Signal))(sig)
		return true
	})
}

// OnSignal calls handle for each signal until remove is called. handle must not block.
func (s *subscription) OnSignal(handle func(*dbus.Signal)) (remove func()) {
	s.handlers.Store(&handle, handle)
	return func() { s.handlers.Delete(&handle) }
}
