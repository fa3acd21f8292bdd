package bridge

import (
	"errors"
	"fmt"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/owned"
)

const routerGuardTable = network.Table + "-guard"

// routerGuard holds [network.Ruleset.RouterGuard] in a table that outlasts firewall reloads.
type routerGuard struct {
	conn        *nftables.Conn // nil: there is no table
	table       *nftables.Table
	installed   string // its chains, as text
	unsupported bool   // the kernel has no such tables, which was reported
}

// follow brings the guard up to date. The table of r must be in the kernel, since it sets the marks.
func (g *routerGuard) follow(r network.Ruleset) (err error) {
	chains := r.RouterGuard()
	text := fmt.Sprint(chains)
	switch {
	case chains == nil:
		return g.release()
	case text == g.installed || g.unsupported:
		return nil
	case g.conn == nil:
		g.conn, g.table, err = owned.Add(routerGuardTable, enlargeBuffers)
		g.unsupported = errors.Is(err, unix.EINVAL)
	}
	if err == nil {
		g.conn.FlushTable(g.table)
		addChains(g.conn, g.table, chains, objects{})
		err = g.conn.Flush()
	}
	if err != nil {
		return fmt.Errorf("keep the machine from routing during a firewall reload, which needs Linux 5.13: %w", errors.Join(err, g.release()))
	}
	g.installed = text
	return nil
}

func (g *routerGuard) release() error {
	conn := g.conn
	if g.conn, g.installed = nil, ""; conn == nil {
		return nil
	}
	return conn.CloseLasting()
}
