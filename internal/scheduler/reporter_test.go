package scheduler_test

import (
	"hacluster/internal/reporting"
	"hacluster/internal/scheduler"
)

func init() { scheduler.ProductReporter = reporting.Report }
