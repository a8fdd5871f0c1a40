package lab

import (
	"strings"
	"testing"
)

func TestNewReportsAllInvalidOptions(t *testing.T) {
	_, err := New(t.Context(), Options{Nodes: []string{"n1", "n1", "client", "Way-too-long-name"}, Networks: 3})
	if err == nil {
		t.Fatal("New accepted invalid options")
	}
	for _, want := range []string{`"n1" is given twice`, `"client"`, `"Way-too-long-name"`, "not 3"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q is missing in: %v", want, err)
		}
	}
}
