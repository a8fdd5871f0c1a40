package api

import (
	"testing"

	"hacluster/test/frozen"
)

// Package frozen checks the names of the public API.
func TestFrozenJoinMessages(t *testing.T) {
	frozen.JSON[JoinRequest](t, "join-request")
	frozen.JSON[JoinResponse](t, "join-response")
}
