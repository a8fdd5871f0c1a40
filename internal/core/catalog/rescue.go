package catalog

// A remedy for a service that runs, but may serve nobody, must not end with advice for the harmless case. These parts name the
// commands that the cluster would accept now. Only an open incident about the owner has their arguments.

// restartStep returns the sentence that restarts the service. condition begins it, as in "If that fails". It is the only step for
// errors that say nothing about the node: a cold standby probably has the same fault, such as a wrong password of the database.
func restartStep(condition string) string {
	return "[[" + condition + ", run `hactl resource restart {rescue_restart}`. ]]"
}

// rescueSteps is like restartStep, but continues with a move of the group.
func rescueSteps(condition string) string {
	return restartStep(condition) +
		"[[If that does not help, run `hactl switchover {group} --to {rescue_then_to}`. ]]" +
		"[[" + condition + ", run `hactl switchover {group} --to {rescue_to}`. ]]" +
		"[[" + condition + ", stop had on {rescue_stop_had}, whose disk is failing. The group then fails over. ]]"
}
