package bridge

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"net"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
)

// setPolicies makes our part of the routing policy of one address family equal to wanted.
// A kernel without policy routing runs containers all the same.
func (k *kernel) setPolicies(family int, wanted []network.Policy) error {
	missing, surplus, err := k.comparePolicies(family, wanted)
	for _, r := range missing {
		if e := k.links.RuleAdd(&r); !errors.Is(e, unix.EEXIST) {
			err = errors.Join(err, e)
		}
	}
	for _, r := range surplus {
		if e := k.links.RuleDel(&r); !errors.Is(e, unix.ENOENT) {
			err = errors.Join(err, e)
		}
	}
	if err != nil && !noPolicyRouting(err) {
		return fmt.Errorf("set the routing policy for containers: %w", err)
	}
	return nil
}

func noPolicyRouting(err error) bool {
	return errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EAFNOSUPPORT)
}

// comparePolicies returns the wanted rules that the kernel lacks, and those of ours that
// it has besides.
func (k *kernel) comparePolicies(family int, wanted []network.Policy) (missing, surplus []netlink.Rule, err error) {
	all, err := k.links.RuleList(family)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) { // adding a rule twice does no harm
		return nil, nil, err
	}
	key := func(r netlink.Rule) string {
		return fmt.Sprint(r.Priority, r.Src, r.Dst, r.IifName, r.IPProto, r.Sport, r.Dport)
	}
	present := map[string]netlink.Rule{}
	for _, r := range all {
		if r.Protocol == unix.RTPROT_KERNEL && network.PolicyFirst <= r.Priority && r.Priority <= network.PolicyLast {
			present[key(r)] = r
		}
	}
	for _, p := range wanted {
		r := policyRule(family, p)
		if _, ok := present[key(r)]; !ok {
			missing = append(missing, r)
		}
		delete(present, key(r))
	}
	for _, r := range present {
		surplus = append(surplus, r)
	}
	return missing, surplus, nil
}

func policyRule(family int, p network.Policy) netlink.Rule {
	r := netlink.NewRule()
	r.Family, r.Priority, r.IifName = family, p.Priority, p.Link
	r.Protocol = unix.RTPROT_KERNEL     // systemd-networkd deletes all other rules that it has not made
	_, r.Src, _ = net.ParseCIDR(p.From) // only an empty one fails, and nil is any address
	_, r.Dst, _ = net.ParseCIDR(p.To)
	r.IPProto = p.Protocol
	if p.FromPort != 0 {
		r.Sport = netlink.NewRulePortRange(p.FromPort, p.FromPort)
	}
	if p.ToPort != 0 {
		r.Dport = netlink.NewRulePortRange(p.ToPort, p.ToPort)
	}
	if p.Drop {
		whole := uint32(math.MaxUint32)
		r.Type, r.Mask = unix.RTN_BLACKHOLE, &whole
		if p.Refuse {
			r.Type = unix.RTN_PROHIBIT
		}
	} else {
		r.Table = unix.RT_TABLE_MAIN
	}
	return *r
}

// checkReversePaths makes the kernel look up the route to the sender of each packet from a
// bridge or the tunnel, with the packet's mark; see network.Ruleset.Policies. The filter is the loose
// one, because somebody else's mark may lead the lookup to another link.
func checkReversePaths(r network.Ruleset) error {
	var links []string
	for _, n := range r.Bridges() {
		links = append(links, n.Link)
	}
	if len(r.Overlays()) > 0 {
		links = append(links, network.Tunnel)
	}
	for _, link := range links {
		conf := "ipv4/conf/" + link
		for _, err := range []error{set(conf+"/src_valid_mark", "1"), set(conf+"/rp_filter", "2")} {
			if err != nil && !errors.Is(err, fs.ErrNotExist) { // a start may not have made the bridge yet
				return err
			}
		}
	}
	return nil
}
