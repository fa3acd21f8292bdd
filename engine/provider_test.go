package engine

import "testing"

func TestAddressOfAProvider(t *testing.T) {
	const (
		rented  = " at:192.168.0.2/24 link:eth0"
		address = " Address=203.0.113.7/32 AddressLink=eth0 AddressCommand=/bin/assign"
		wanted  = "\nunit a.service launched" + address
		begin   = "machine m1" + rented + "\nmachine m2" + rented + wanted + "\nassigned m1 a.service launched\nobserved m1 a.service active"
		fails   = ` results:[{"address":"203.0.113.7","failure":"failed","avoid":true}]`
		leaves  = "put assignments/m1/a.service gone g1"
		stuck   = "put pending/a.service [unreachable m1 m2] it should leave m1, but no machine fits: can't tell the provider of 203.0.113.7 (m1, m2)"
	)
	for name, steps := range map[string][]step{
		"only a machine with the link takes it, whatever its network": {
			{given: "machine m1 at:203.0.113.1/24\nmachine m2 at:203.0.113.2/24 link:ens3" + wanted,
				want: "put pending/a.service [address m1 m2] no machine fits: has no link eth0 with an address of its own (m1, m2)"},
			{given: "machine m2" + rented, want: "put assignments/m2/a.service launched g1 + delete pending/a.service"}},
		"a command alone needs the network": {
			{given: "machine m2" + rented + "\nmachine m3 at:192.0.2.3/24 link:ens3" +
				"\nunit a.service launched Address=192.0.2.53/24 AddressCommand=/bin/assign", want: "put assignments/m3/a.service launched g1"}},
		"it leaves a machine that has lost the link": {{given: begin},
			{given: "machine m1 at:192.168.0.2/24 link:ens3", want: leaves}},
		"it leaves the link without a carrier": {{given: begin},
			{given: "machine m1 unplugged:192.168.0.2/24 link:eth0", want: leaves}},
		"another link's carrier doesn't count": {{given: begin},
			{given: "machine m1 unplugged:203.0.113.1/24 link:eth1 at:192.168.0.2/24 link:eth0"}},
		"it leaves a machine whose command has never worked": {{given: begin},
			{given: "machine m1" + rented + fails, want: leaves},
			{given: "observed m1 a.service inactive gone",
				want: "put assignments/m2/a.service launched g1\ndelete assignments/m1/a.service + delete observed/m1/a.service"}},
		"it stays for other results": {{given: begin},
			{given: "machine m1" + rented + ` results:[{"address":"203.0.113.7","failure":"failed"}]`},
			{given: "machine m1" + rented + ` results:[{"address":"203.0.113.8","failure":"failed","avoid":true}]`},
			{given: "machine m1" + rented + ` results:[{"addr`}},
		"it stays, and takes a corrected command, if that fails everywhere": {{given: begin},
			{given: "machine m1" + rented + fails + "\nmachine m2" + rented + fails, want: stuck},
			{given: "unit a.service launched g2" + address + "2", want: "put assignments/m1/a.service launched g2 + " + stuck}},
	} {
		t.Run(name, func(t *testing.T) { story(t, nil, steps...) })
	}
}
