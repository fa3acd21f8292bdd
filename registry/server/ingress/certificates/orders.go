package certificates

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/server/handler"
	unitroute "github.com/clusterd/clusterd/unit/ingress/route"
)

// change edits the ACME record of a routed host, and writes it if edit returns true.
func (h Handlers) change(ctx context.Context, host unitroute.Host, edit func(r *Reader, key string, c *registry.HostCertificate) (bool, error)) error {
	return h.update(ctx, func(r *Reader) ([]registry.Precondition, []registry.Op, error) {
		if _, ok := r.find(host); !ok || r.table.ACME.Directory == "" {
			return nil, nil, api.BadRequest("host %s: no route needs an ACME certificate for it; see clusterctl routes", host)
		}
		key := hostKey(host, r.table.ACME.Directory)
		c, err := recordAt(r.view, key)
		if err != nil {
			return nil, nil, err
		}
		if changed, err := edit(r, key, c); !changed {
			return nil, nil, err
		}
		return []registry.Precondition{r.view.Unchanged(key)}, []registry.Op{{Key: key, Value: registry.Encode(c)}}, nil
	})
}

// outcome may be repeated: it writes nothing the second time.
func (h Handlers) outcome(r *handler.Request, o ingress.Outcome) error {
	host := unitroute.Host(r.PathValue("host"))
	if o.Refused && o.DNS.Provider == "" {
		p, err := h.Fresh(r.Context())
		if err != nil {
			return err
		}
		o.Problem = withDeadRecords(p, host, o.Problem)
	}
	return h.change(r.Context(), host, func(reader *Reader, key string, c *registry.HostCertificate) (bool, error) {
		if o.Directory != reader.table.ACME.Directory {
			return false, api.BadRequest("certificate for %s: the ingress has another ACME server now", host)
		}
		forgetOtherFailure(c, o.DNS)
		if o.PEM == "" {
			due := reader.due(host, ingress.StepOrder)
			noteFailure(c, o, reader.now)
			return due, nil
		}
		b, err := parseBundle([]byte(o.PEM))
		if err == nil {
			err = b.checkHost(host)
		}
		if err == nil && reader.now.After(b.leaf.NotAfter) { // one that begins in a moment is good
			err = fmt.Errorf("%w; check the clocks of the control machines", b.checkTime(reader.now))
		}
		if err != nil { // as a failure, so that the next order waits
			due := reader.due(host, ingress.StepOrder)
			noteFailure(c, ingress.Outcome{Problem: "the ACME server's answer is unusable: " + err.Error(), Refused: true}, reader.now)
			return due, nil
		}
		if stored, _ := reader.box.Open(key, 0, c.Sealed); bytes.Equal(stored, b.pem) {
			return false, nil
		}
		noteIssued(c, b, reader.box.Seal(key, 0, b.pem), reader.now)
		return true, nil
	})
}

func (h Handlers) window(r *handler.Request, w ingress.Window) error {
	return h.change(r.Context(), unitroute.Host(r.PathValue("host")), func(_ *Reader, _ string, c *registry.HostCertificate) (bool, error) {
		return noteWindow(c, w), nil
	})
}

func (h Handlers) retry(r *handler.Request, names ingress.HostNames) (*ingress.HostNames, error) {
	reader, err := h.read(r.Context())
	if err != nil {
		return nil, err
	}
	for _, name := range names.Hosts {
		host, ok := reader.find(name)
		if !ok {
			return nil, api.NotFound("host %s: it has no route; see clusterctl routes", name)
		}
		if wildcard, isShared := reader.sharedWildcard(host); isShared {
			names.Hosts = append(names.Hosts, wildcard.Name)
		}
	}
	retried := &ingress.HostNames{Hosts: []unitroute.Host{}}
	r.Audit.Skip = true
	for _, host := range reader.table.CertifiedHosts() {
		isMeant := len(names.Hosts) == 0 || slices.Contains(names.Hosts, host.Name)
		if !isMeant {
			continue
		}
		state := reader.state(host)
		cleansUp := state.Next == ingress.StepOrderDNS && reader.hasLeftRecords(host.Name)
		if state.Failures == 0 && !cleansUp {
			continue
		}
		if err := h.change(r.Context(), host.Name, func(_ *Reader, _ string, c *registry.HostCertificate) (waits bool, _ error) {
			waits, c.RetryUnixMs = c.RetryUnixMs != 0, 0
			if cleansUp { // each order begins with that
				c.RenewUnixMs = min(c.RenewUnixMs, reader.now.UnixMilli())
			}
			return waits || cleansUp, nil
		}); err != nil {
			return nil, err
		}
		retried.Hosts, r.Audit.Skip = append(retried.Hosts, host.Name), false
		r.Audit.Add("host", host.Name)
	}
	return retried, nil
}
