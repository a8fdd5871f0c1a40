//go:build integration

package main

import "testing"

func TestLeaseAgreesWithModelOnManySeeds(t *testing.T) { compareWithLease(t, 3000) }
