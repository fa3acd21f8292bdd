package setup

import (
	"crypto/x509"
	"net/mail"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/network/floating"
)

// recordMax bounds the record, which every machine holds.
const recordMax = 64 << 10

// setRecord checks settings, and writes them into a record, which keeps the fields of later releases.
func setRecord(r *registry.Ingress, p *status.Snapshot, s ingress.Settings) error {
	if err := checkSelection(s); err != nil {
		return err
	}
	if err := checkACME(s.ACME); err != nil {
		return err
	}
	if err := setResolveInside(r, s.ResolveInside); err != nil {
		return err
	}
	r.Version, r.Metadata = registry.RecordVersion, s.Metadata
	r.AcmeDirectory, r.AcmeEmail, r.AcmeRoots = s.ACME.Directory, s.ACME.Email, s.ACME.Roots
	if err := setDNS01(r, s.DNS01); err != nil {
		return err
	}
	before := r.MachineIds
	r.MachineIds, r.TrustedProxies, r.Addresses = nil, nil, nil
	for _, name := range s.Machines {
		id, err := p.Find(name)
		if slices.Contains(before, name) { // it may have been removed since
			id = registry.MachineID(name)
		} else if err != nil {
			return err
		}
		r.MachineIds = appendNew(r.MachineIds, string(id))
	}
	for _, proxy := range s.TrustedProxies {
		if !proxy.IsValid() {
			return api.BadRequest("a trusted proxy is empty; give an address or a network, such as 192.0.2.0/24")
		}
		r.TrustedProxies = appendNew(r.TrustedProxies, proxy.Masked().String())
	}
	for _, address := range s.Addresses {
		if _, err := floating.Parse(address.String()); err != nil {
			return api.BadRequest("address %s: %v", address, err)
		}
		r.Addresses = appendNew(r.Addresses, address.String())
	}
	if err := setLocalPorts(r, s.LocalPorts); err != nil {
		return err
	}
	if err := setProvider(r, p, s.Provider); err != nil {
		return err
	}
	if size := len(registry.Encode(r)); size > recordMax {
		return api.BadRequest("the settings have %d bytes, and may have %d; name only the ACME server's own root, and select many machines by metadata", size, recordMax)
	}
	return nil
}

func appendNew(all []string, one string) []string {
	if slices.Contains(all, one) {
		return all
	}
	return append(all, one)
}

func checkSelection(s ingress.Settings) error {
	if s.Metadata == "" {
		return nil
	}
	if len(s.Machines) > 0 {
		return api.BadRequest("machines are both named and selected by metadata; do one of the two")
	}
	if strings.ContainsFunc(s.Metadata, func(c rune) bool { return unicode.IsControl(c) || c == '\\' }) {
		return api.BadRequest("machines %q: metadata has no control character and no backslash", s.Metadata)
	}
	if _, err := unit.ParseRequirements(s.Metadata); err != nil {
		return api.BadRequest("machines %q: %v", s.Metadata, err)
	}
	return nil
}

func checkACME(a ingress.ACME) error {
	if a.Directory == "" {
		if a != (ingress.ACME{}) {
			return api.BadRequest("an email address and a root are for an ACME server; name one with --acme")
		}
		return nil
	}
	if u, err := url.Parse(a.Directory); err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil {
		return api.BadRequest("ACME server %q: write letsencrypt, letsencrypt-staging, or the https URL of a directory", a.Directory)
	}
	if parsed, err := mail.ParseAddress(a.Email); a.Email != "" && (err != nil || parsed.Address != a.Email) {
		return api.BadRequest("%q is not an email address; write it as ops@example.org", a.Email)
	}
	if a.Roots != "" && (!x509.NewCertPool().AppendCertsFromPEM([]byte(a.Roots)) || strings.Contains(a.Roots, "PRIVATE KEY")) {
		return api.BadRequest("the ACME server's root must be a certificate in PEM, without a key")
	}
	return nil
}

// settingsOf undoes setRecord.
func settingsOf(r *registry.Ingress) ingress.Settings {
	return ingress.Settings{
		Machines: r.GetMachineIds(), Metadata: r.GetMetadata(), ResolveInside: r.GetResolveInside(),
		ACME:           ingress.ACME{Directory: r.GetAcmeDirectory(), Email: r.GetAcmeEmail(), Roots: r.GetAcmeRoots()},
		TrustedProxies: prefixes(r.GetTrustedProxies()), Addresses: prefixes(r.GetAddresses()), Provider: providerOf(r),
		LocalPorts: localPortsOf(r), DNS01: ingress.DNS01Of(r),
	}
}

func prefixes(texts []string) (all []netip.Prefix) {
	for _, text := range texts {
		if p, err := netip.ParsePrefix(text); err == nil {
			all = append(all, p)
		}
	}
	return all
}
