package systemd

import (
	"context"
	"fmt"
	"sync"

	"github.com/godbus/dbus/v5"
)

// Subscription is the connection on which systemd sends the signals of its units. All watchers share it: the bus daemon
// lets a user have 256 connections, and other programs of root need some.
type Subscription struct {
	*dbus.Conn
	handlers sync.Map // the functions of OnSignal, by their address
}

var (
	subscriptionTurn = make(chan struct{}, 1) // holds a token while subscription is used
	subscription     *Subscription            // opened by the first call that needs it, replaced after a loss
)

// Listen returns the shared Subscription, and keeps a unit loaded until end is called.
func Listen(ctx context.Context, unit string) (s *Subscription, end func(), err error) {
	select {
	case subscriptionTurn <- struct{}{}:
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
	defer func() { <-subscriptionTurn }()
	ctx, cancel := context.WithTimeout(ctx, 3*dialBound)
	defer cancel()
	if s = subscription; s == nil || !s.Connected() {
		if s, err = open(ctx); err != nil {
			return nil, nil, err
		}
		subscription = s
	}
	// While a client references the unit, systemd does not forget how it ended. A unit that does not exist cannot be
	// referenced, and neither can one on systemd's own socket. The bus refuses more than 128 such calls at once.
	systemd := s.Object(Name, Path)
	if err := systemd.CallWithContext(ctx, Manager+".RefUnit", 0, unit).Err; ErrorName(err) != "" {
		return s, func() {}, nil
	} // a call that was cancelled may have had its effect
	return s, func() { systemd.Go(Manager+".UnrefUnit", dbus.FlagNoReplyExpected, nil, unit) }, nil
}

func open(ctx context.Context) (*Subscription, error) {
	s := &Subscription{}
	c, direct, err := dial(ctx, dbus.WithIncomingInterceptor(s.dispatch))
	if err == nil && !direct { // else signals arrive without a subscription
		err = subscribe(ctx, c)
	}
	if err != nil {
		return nil, err
	}
	s.Conn = c
	return s, nil
}

// subscribe asks for the signals. After an error it closes the connection.
func subscribe(ctx context.Context, c *dbus.Conn) error {
	for _, match := range [][]dbus.MatchOption{
		{dbus.WithMatchSender(Name), dbus.WithMatchPathNamespace(Path + "/unit"),
			dbus.WithMatchInterface("org.freedesktop.DBus.Properties"), dbus.WithMatchMember("PropertiesChanged")},
		{dbus.WithMatchSender(Name), dbus.WithMatchInterface(Manager), dbus.WithMatchMember("Reloading")},
		{dbus.WithMatchSender("org.freedesktop.DBus"), dbus.WithMatchMember("NameOwnerChanged"), dbus.WithMatchArg(0, Name)},
	} {
		if err := c.AddMatchSignalContext(ctx, match...); err != nil {
			c.Close()
			return fmt.Errorf("asking for the signals of systemd: %w", err)
		}
	}
	if err := c.Object(Name, Path).CallWithContext(ctx, Manager+".Subscribe", 0).Err; err != nil {
		c.Close()
		return fmt.Errorf("subscribing to systemd: %w", err)
	}
	return nil
}

// dispatch passes a signal to the handlers. It runs before any later message is delivered, also the answer to a call.
func (s *Subscription) dispatch(m *dbus.Message) {
	if m.Type != dbus.TypeSignal {
		return
	}
	path, _ := m.Headers[dbus.FieldPath].Value().(dbus.ObjectPath)
	of, _ := m.Headers[dbus.FieldInterface].Value().(string)
	member, _ := m.Headers[dbus.FieldMember].Value().(string)
	sig := &dbus.Signal{Path: path, Name: of + "." + member, Body: m.Body}
	s.handlers.Range(func(_, handle any) bool {
		handle.(func(*dbus.Signal))(sig)
		return true
	})
}

// OnSignal has a function called for each signal until the returned one is called. It must not wait.
func (s *Subscription) OnSignal(handle func(*dbus.Signal)) (end func()) {
	s.handlers.Store(&handle, handle)
	return func() { s.handlers.Delete(&handle) }
}
