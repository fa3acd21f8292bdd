package peers

import (
	"context"
	"strings"

	"github.com/clusterd/clusterd/registry/calls/backupcalls"
)

// TryLogin returns why an image registry does not accept a login, USER:PASSWORD, from this machine.
func (x *Exchange) TryLogin(ctx context.Context, host, login string) error {
	return x.Tool(ctx, strings.NewReader(login), nil, forDaemon, "try-login", host, backupcalls.ServiceWait.String())
}
