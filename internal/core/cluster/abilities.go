package cluster

import "slices"

// An Ability is something that not every member can do, depending on its kernel and on how its agent was started.
type Ability string

const (
	// AbilityFilter means that the nftables filter blocks a virtual IP when its lease expires.
	AbilityFilter Ability = "nftables"
	// AbilitySupervisor means that exclusive services stop with the lease even if the agent is dead or hangs.
	AbilitySupervisor Ability = "supervisor"
	// AbilityFreeze means that an exclusive service can be frozen, instead of killed, when the lease expires.
	AbilityFreeze Ability = "freeze"
	// AbilityReset means that the connections of a virtual IP can be reset when it moves away.
	AbilityReset Ability = "reset-connections"
	// AbilityDrain means that open connections can finish on the previous owner after a switchover.
	AbilityDrain Ability = "drain-connections"
	// AbilityHold means that clients can wait, instead of failing, while a cold service starts.
	AbilityHold Ability = "hold-connections"
)

// AbilityTest is the result of testing one ability of a member.
type AbilityTest struct {
	Name  Ability `json:"name"`            // One of nftables, supervisor, freeze, reset-connections or drain-connections.
	Error string  `json:"error,omitempty"` // Why the member lacks the ability. Absent if the member has it.
}

// Abilities lists what a member has tested. An ability that is not listed is unknown, for example because the agent has
// not reported yet. Neither Has nor Lacks is true for it.
type Abilities []AbilityTest

// Has reports whether the test of an ability has passed.
func (list Abilities) Has(name Ability) bool { return slices.Contains(list, AbilityTest{Name: name}) }

// Lacks reports whether the test of an ability has failed.
func (list Abilities) Lacks(name Ability) bool { return list.WhyNot(name) != "" }

// WhyNot returns why the test of an ability has failed, or "" if it has not.
func (list Abilities) WhyNot(name Ability) string {
	for _, test := range list {
		if test.Name == name {
			return test.Error
		}
	}
	return ""
}

// GroupsToFreeze returns the groups of a policy that a node may own and that have a service with a freeze_timeout.
func (s *State) GroupsToFreeze(policy Policy, node string) (groups []string) {
	for _, g := range policy.Groups {
		freezes := slices.ContainsFunc(g.Resources, func(r ResourcePolicy) bool { return r.FreezeTimeout > 0 })
		if freezes && slices.Contains(s.PossibleOwners(g), node) {
			groups = append(groups, g.Name)
		}
	}
	return groups
}
