package diagnostics

import (
	"context"

	"hacluster/resources"
)

func (e *collection) kernel([]int) facts { return facts{} }

func openLogs([]int) openFiles { return nil }

func processes(_ resources.Spec, main int) []int { return []int{main} }

func unitLog(context.Context, string, int) string { return "" }
