package diagnostics

import (
	"context"

	"hacluster/resources"
)

func (e *collection) addKernelSections([]int) processFacts { return processFacts{} }

func openLogs([]int) logFiles { return nil }

func serviceProcesses(_ resources.Spec, main int) []int { return []int{main} }

func unitLog(context.Context, string, int) string { return "" }
