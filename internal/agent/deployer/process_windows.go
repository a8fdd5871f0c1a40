package deployer

import (
	"context"

	"hacluster/internal/app/deploy"
	"hacluster/resources"
)

func (Config) delegate(context.Context, deploy.Job) (deploy.Result, error) {
	return deploy.Result{}, deploy.ErrUnsupported
}

func findTarget(context.Context, resources.Spec) (deploy.Target, error) {
	return deploy.Target{}, deploy.ErrUnsupported
}

func reloadSystemd(context.Context) error { return nil }
