package scheduler_test

import (
	"hacluster/internal/core/reporting"
	"hacluster/internal/core/scheduler"
)

func init() { scheduler.ProductReporter = reporting.Report }
