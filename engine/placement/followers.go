package placement

// followerLadder puts those machines first that have the volumes, paths and devices of the units
// which name u in MachineOf=. On the others, u would run without them.
func (c *Cluster) followerLadder(u *member) [][]*set {
	p := c.peers.named[string(u.name)]
	if p == nil {
		return nil
	}
	var needed []*set
	for follower := range p.followers {
		if !follower.joins() {
			continue
		}
		for _, subject := range follower.class.subjects {
			if h := c.hostsOf(follower, subject); h.on != nil {
				needed = append(needed, h.on)
			}
		}
		if site, bound := c.bound(follower); bound {
			var homes set
			for _, m := range site.machines {
				homes.add(m.slot)
			}
			needed = append(needed, &homes)
		}
	}
	if len(needed) == 0 {
		return nil
	}
	suit, rest := c.registered.clone(), c.registered.clone()
	for _, on := range needed {
		suit.within(on)
	}
	rest.minus(&suit)
	return [][]*set{{&suit, &rest}}
}
