package pull

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/google/go-containerregistry/pkg/authn"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/logins"
	"github.com/clusterd/clusterd/agent/image/neighbour"
	"github.com/clusterd/clusterd/agent/image/parcel"
	"github.com/clusterd/clusterd/unit/bundle"
)

// askCluster announces a pull to clusterd. The caller closes the result.
func (p *Puller) askCluster(ctx context.Context, ref image.Reference) *neighbour.Pull {
	if p.cfg.Socket == "" || p.chosen {
		return &neighbour.Pull{}
	}
	help := neighbour.Begin(ctx, p.cfg.Socket, ref.String())
	p.logins.Store(ref.Registry, help.Login)
	p.inCluster.Store(help.Pull != "" || help.Login != "")
	return help
}

// isRegistryItself says that a source is no mirror, and so gets the cluster's login.
func isRegistryItself(src image.Source, ref image.Reference) bool {
	return logins.Scope(src.Host) == ref.Registry
}

// explain advises the cluster's login where that would be used. The reader may have no nsrun.
func (p *Puller) explain(err error, ref image.Reference, src image.Source) error {
	if p.inCluster.Load() && isRegistryItself(src, ref) {
		return printable{explainIn(err, ref, src, p.cfg.Registries, "clusterctl image login "+ref.Registry)}
	}
	return explain(err, ref, src, p.cfg.Registries)
}

// clusterLogins are the cluster's logins, by registry. No other host gets one, such as a mirror.
type clusterLogins struct{ of *Puller }

func (l clusterLogins) Resolve(target authn.Resource) (authn.Authenticator, error) {
	login, _ := l.of.logins.Load(logins.Scope(target.RegistryStr()))
	if user, password, has := strings.Cut(fmt.Sprint(login), ":"); has {
		return &authn.Basic{Username: user, Password: password}, nil
	}
	return authn.Anonymous, nil
}

// explainLogin adds to a refusal that the cluster has a login, which may be the wrong one.
func explainLogin(err error, ref image.Reference, login string) error {
	if login == "" || !errors.Is(err, ErrUnauthorized) {
		return err
	}
	return fmt.Errorf("%w; the cluster's present login for %s may be wrong or expired, unless the machine has its own", err, ref.Registry)
}

// pullWithHelp takes an image from neighbours, then from its mirrors and registry, and last from
// machines that may have it from earlier.
func (p *Puller) pullWithHelp(ctx context.Context, name string, ref image.Reference) (*image.Image, bool, error) {
	help, exact := p.askCluster(ctx, ref), ref
	defer help.Close()
	help.Pushed = help.Pushed || ref.Registry == bundle.ProgramRegistry // no image registry has a program
	fetch := func(others bool) error {
		to := parcel.Receiver{Store: p.cfg.Store, FreeSpace: p.cfg.FreeSpace, Watch: p.cfg.Watch, Admit: p.cfg.Admit}
		return help.Fetch(ctx, to, exact, others, p.cfg.Progress)
	}
	fetched := func() (*image.Image, bool, error) {
		img, err := p.cfg.Store.Get(ref)
		return img, true, err
	}
	switch {
	case help.Pushed && ref.Digest == "":
		return nil, false, fmt.Errorf("pull %s: that name is a pushed image, which a unit gets by its digest; restart the unit with clusterctl, or write the digest", name)
	case help.Pushed:
		if err := p.cfg.Policy.CheckArchive(); err != nil { // nothing shows that it is from the registry in its name
			return nil, false, fmt.Errorf("pull %s: %w", name, err)
		}
		if err := fetch(true); errors.Is(err, unix.ENOSPC) {
			return nil, false, fmt.Errorf("pull %s: %w; free space on the disk of %s", name, err, p.cfg.Store.Dir())
		} else if err != nil {
			return nil, false, fmt.Errorf("pull %s: this pushed image could not be fetched: %w; see clusterctl image list, or push it again", name, err)
		}
		return fetched()
	case help.Neighbours && ref.Digest == "":
		var err error
		if exact.Digest, err = p.newest(ctx, "pull", name, ref); err != nil {
			return nil, false, explainLogin(err, ref, help.Login)
		}
		if here, err := p.cfg.Store.Get(ref); err == nil && p.cfg.Store.Pulled(ref.String()) == exact.Digest && p.fits(here) {
			return here, false, nil
		}
	}
	if help.Neighbours && exact.Digest != "" && fetch(false) == nil {
		return fetched()
	}
	img, fresh, err := p.pullFromRegistries(ctx, name, ref)
	if err != nil && exact.Digest != "" && fetch(true) == nil {
		return fetched()
	}
	return img, fresh, explainLogin(err, ref, help.Login)
}
