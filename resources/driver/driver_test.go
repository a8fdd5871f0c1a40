package driver

import (
	"context"
	"log/slog"
	"slices"
	"testing"

	"hacluster/internal/base/schema"
	"hacluster/resources"
)

// dummy is a driver whose service is only a variable.
type dummy struct{ runs bool }

func (d *dummy) Start(context.Context, uint64) error { d.runs = true; return nil }
func (d *dummy) Stop(context.Context, uint64) error  { d.runs = false; return nil }
func (d *dummy) Kill(context.Context) error          { d.runs = false; return nil }
func (d *dummy) Status(context.Context) (resources.Status, error) {
	return resources.Status{Running: d.runs}, nil
}

// Registering a constructor in drivers is all that a new resource type needs in this package.
func TestRegisterDriver(t *testing.T) {
	types := resources.Types
	t.Cleanup(func() { resources.Types = types; delete(drivers, "dummy") })
	resources.Types = append(slices.Clone(types), resources.Type{Kind: "dummy",
		Keys: []schema.Key{{Name: "unit", Required: true}}})
	spec := resources.Spec{Name: "app", Kind: "dummy", Unit: "app"}
	if _, err := New(spec, nil); err == nil {
		t.Error("a type without a driver has one")
	}

	drivers["dummy"] = func(resources.Spec, *slog.Logger) (resources.Driver, error) { return &dummy{}, nil }
	d, err := New(spec, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	if st, err := d.Status(t.Context()); err != nil || !st.Running {
		t.Errorf("%+v, %v", st, err)
	}
	spec.Unit = ""
	if _, err := New(spec, nil); err == nil {
		t.Error("a key that the type needs may be missing")
	}
}

// A resource type without a driver must be rejected during validation instead of failing at run time.
func TestTypesWithoutDriverAreUnsupported(t *testing.T) {
	for _, k := range resources.Kinds() {
		if _, ok := drivers[k]; !ok && k != resources.KindAddress && UnsupportedReason(k, "") == "" {
			t.Errorf("the type %s has no driver here, and UnsupportedReason does not say so", k)
		}
	}
}
