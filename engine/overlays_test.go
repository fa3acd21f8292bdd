package engine

import "testing"

const (
	threeWithOverlays = "machine m1 overlays\nmachine m2 overlays\nmachine m3 overlays\n"
	shopNetwork       = "unit shop-network.service launched Driver=overlay\n"
	inShop            = " Requires=shop-network.service"
	// shopOnTwo has web@1 on m1 and web@2 on m2, at rest.
	shopOnTwo = threeWithOverlays + shopNetwork + `unit web@1.service launched` + inShop + `
		unit web@2.service launched` + inShop + `
		assigned m1 web@1.service launched
		assigned m2 web@2.service launched
		assigned m1 shop-network.service launched global
		assigned m2 shop-network.service launched global
		observed m1 shop-network.service active
		observed m2 shop-network.service active
		`
)

func TestOverlayFollowsItsMembers(t *testing.T) {
	for _, tt := range []struct {
		name  string
		steps []step
	}{
		{"alone it is nowhere, and it is written before its members", []step{{
			given: threeWithOverlays + shopNetwork,
		}, {
			given: "unit db.service launched" + inShop + "\nunit web@1.service launched" + inShop + "\nunit web@2.service launched" + inShop,
			want: `put assignments/m1/shop-network.service launched g1
				put assignments/m2/shop-network.service launched g1
				put assignments/m1/db.service launched g1
				put assignments/m1/web@1.service launched g1
				put assignments/m2/web@2.service launched g1`,
		}, {}}},
		{"one that is only submitted is loaded, also for a global unit", []step{{
			given: "machine m1 overlays\nmachine m2\nunit shop-network.service inactive Driver=overlay\nunit a.service launched Global=yes" + inShop,
			want: `put assignments/m1/shop-network.service loaded g1
				put assignments/m1/a.service launched g1`,
		}, {}}},
		{"it comes with a handler that is a member", []step{{
			given: threeWithOverlays + shopNetwork + "unit notify.service inactive" + inShop,
		}, {
			given: "unit a.service launched OnFailure=notify.service",
			want: `put assignments/m1/shop-network.service launched g1
				put assignments/m1/a.service launched g1
				put assignments/m1/notify.service loaded g1`,
		}, {}}},
		{"it leaves after its last member", []step{{
			given: shopOnTwo,
		}, {
			given: "drain m1",
			want: `put assignments/m3/shop-network.service launched g1
				put assignments/m3/web@1.service launched g1 + put assignments/m1/web@1.service gone g1`,
		}, {}, {
			given: "observed m1 web@1.service inactive gone",
			want:  "delete assignments/m1/web@1.service + delete observed/m1/web@1.service",
		}, {
			want: "put assignments/m1/shop-network.service gone g1",
		}}},
		{"it stays until a former member has its new version", []step{{
			given: shopOnTwo + "observed m2 web@2.service active",
		}, {
			given: "unit web@2.service launched g2",
			want:  "put assignments/m2/web@2.service launched g2",
		}, {}, {
			given: "observed m2 web@2.service active g2",
			want:  "put assignments/m2/shop-network.service gone g1",
		}}},
		{"a member waits for a machine that is stopping the network", []step{{
			given: "machine m1 overlays\n" + shopNetwork + "assigned m1 shop-network.service gone\nunit db.service launched" + inShop,
		}, {
			given: "observed m1 shop-network.service inactive gone",
			want:  "delete assignments/m1/shop-network.service + delete observed/m1/shop-network.service",
		}, {
			want: `put assignments/m1/shop-network.service launched g1
				put assignments/m1/db.service launched g1`,
		}, {}}},
		{"a bridge network keeps its units together", []step{{
			given: threeWithOverlays + "unit shop-network.service launched Driver=bridge\nunit web@1.service launched" + inShop + "\nunit web@2.service launched" + inShop,
			want: `put assignments/m1/shop-network.service launched g1
				put assignments/m1/web@1.service launched g1
				put assignments/m1/web@2.service launched g1`,
		}}},
	} {
		t.Run(tt.name, func(t *testing.T) { story(t, says{}, tt.steps...) })
	}
}
