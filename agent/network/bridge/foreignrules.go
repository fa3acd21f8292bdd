package bridge

import (
	"encoding/binary"
	"fmt"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network/dump"
)

// foreignRules reads a chain that somebody else wrote. An expression that we have no use for is nil.
// The library's GetRules fails for the whole chain at one that it misreads, such as "ct original
// proto-dst", and leaves out those that it doesn't know.
func foreignRules(t *nftables.Table, chain string) (rules []*nftables.Rule, err error) {
	messages, err := dump.Consistent(func() ([][]byte, error) {
		request := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_GETRULE, unix.NLM_F_DUMP)
		request.AddData(&nl.Nfgenmsg{NfgenFamily: uint8(t.Family)})
		request.AddData(nl.NewRtAttr(unix.NFTA_RULE_TABLE, nl.ZeroTerminated(t.Name)))
		request.AddData(nl.NewRtAttr(unix.NFTA_RULE_CHAIN, nl.ZeroTerminated(chain)))
		return request.Execute(unix.NETLINK_NETFILTER, 0)
	})
	for _, m := range messages {
		r := &nftables.Rule{Table: t, Chain: &nftables.Chain{Name: chain}}
		if err == nil {
			err = decodeRule(r, m[nl.SizeofNfgenmsg:])
		}
		rules = append(rules, r)
	}
	if err != nil {
		return nil, fmt.Errorf("read the rules of %s: %w", chain, err)
	}
	return rules, nil
}

func decodeRule(r *nftables.Rule, data []byte) error {
	attributes, err := netlink.NewAttributeDecoder(data)
	if err != nil {
		return err
	}
	attributes.ByteOrder = binary.BigEndian
	for attributes.Next() {
		switch attributes.Type() {
		case unix.NFTA_RULE_HANDLE:
			r.Handle = attributes.Uint64()
		case unix.NFTA_RULE_USERDATA:
			r.UserData = attributes.Bytes()
		case unix.NFTA_RULE_EXPRESSIONS:
			attributes.Nested(func(list *netlink.AttributeDecoder) error {
				for list.Next() {
					list.Nested(func(one *netlink.AttributeDecoder) error {
						r.Exprs = append(r.Exprs, decodeExpression(r.Table.Family, one))
						return nil
					})
				}
				return nil
			})
		}
	}
	return attributes.Err()
}

func decodeExpression(family nftables.TableFamily, attributes *netlink.AttributeDecoder) expr.Any {
	var name string
	var data []byte
	for attributes.Next() {
		switch attributes.Type() {
		case unix.NFTA_EXPR_NAME:
			name = attributes.String()
		case unix.NFTA_EXPR_DATA:
			data = attributes.Bytes()
		}
	}
	decodes := func(e expr.Any) bool { return e != nil && expr.Unmarshal(byte(family), data, e) == nil }
	var e expr.Any
	switch name {
	case "counter":
		return &expr.Counter{}
	case "log":
		return &expr.Log{}
	case "limit":
		return &expr.Limit{}
	case "reject":
		return &expr.Reject{}
	case "meta":
		e = &expr.Meta{}
	case "cmp":
		e = &expr.Cmp{}
	case "lookup":
		e = &expr.Lookup{}
	case "objref":
		e = &expr.Objref{}
	case "match":
		e = &expr.Match{}
	case "target":
		e = &expr.Target{}
	case "immediate":
		if value := new(expr.Immediate); decodes(value) && value.Register == unix.NFT_REG_VERDICT {
			e = &expr.Verdict{}
		}
	}
	if !decodes(e) {
		return nil
	}
	return e
}
