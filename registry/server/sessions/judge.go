package sessions

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/server/operators"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// page is one publication of the web page; zero: there is none.
type page struct {
	host    string
	created int64
}

// published returns the page to which codes are sent. A unit that a deployer may have written is not one.
func published(p *status.Snapshot) page {
	rec, _ := p.View.Get(registry.UnitKey(accesscalls.WebUnit))
	u, err := registry.Decode[registry.Unit](rec)
	_, deployed := p.View.Get(registry.DeployedKey(accesscalls.WebSet))
	_, enabled := p.View.Get(registry.IngressKey)
	if err != nil || deployed || !enabled || u.GetSet() != accesscalls.WebSet ||
		u.GetTarget() != registry.Target_LAUNCHED {
		return page{}
	}
	routes := p.Files.About(p.View, unit.Hash(u.GetFile()), accesscalls.WebUnit).Routing.Routes
	if len(routes) == 0 {
		return page{}
	}
	return page{string(routes[0].Host), int64(rec.Created)}
}

// judge returns the link or session under a key, if it still gives rights. missing is the refusal
// if there is none.
func judge(p *status.Snapshot, key, missing string) (*registry.Login, error) {
	rec, there := p.View.Get(key)
	if !there {
		return nil, api.Refused("%s", missing)
	}
	login, err := registry.Decode[registry.Login](rec)
	if err != nil {
		return nil, err
	}
	person, _, err := operators.Record(p.View, login.GetName())
	switch {
	case err != nil:
		return nil, err
	case login.GetIssuedUnixMs() <= person.GetRevokedUnixMs(), isRevokedAlone(login, person):
		return nil, api.Refused("the access of %s was revoked", login.GetName())
	case !p.Now.Before(time.UnixMilli(login.GetExpiresUnixMs())): // a change of etcd's leader prolongs leases
		return nil, api.Refused("%s", missing)
	case published(p) != page{login.GetHost(), login.GetPageCreated()}:
		return nil, api.Refused("the page that you logged in to is no longer published")
	}
	return login, nil
}

// isRevokedAlone says whether the certificate with which a login was made was revoked by its serial number.
func isRevokedAlone(login *registry.Login, person *registry.Operator) bool {
	return slices.ContainsFunc(person.GetCertificates(), func(c *registry.OperatorCertificate) bool {
		// A login without a serial number is matched by the times of its certificate.
		hasTimes := c.IssuedUnixMs == login.IssuedUnixMs && c.ExpiresUnixMs == login.RightsEndUnixMs
		return c.RevokedUnixMs != 0 && (c.Serial == login.Serial || login.Serial == "" && hasTimes)
	})
}
