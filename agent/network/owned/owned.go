package owned

import (
	"encoding/binary"
	"fmt"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Add adds an empty table of the family ip, which belongs to the returned connection. Before
// Linux 5.13 tables have no owners, and the error is EINVAL.
//
// The table's name ends in a space, which is lost when nft reads its own listing. A ruleset that was
// saved with "nft list ruleset" therefore makes another table, which ends with nft itself. With
// the same name, the kernel would refuse the administrator's whole file.
func Add(name string, options ...nftables.SockOption) (*nftables.Conn, *nftables.Table, error) {
	table := &nftables.Table{Name: name + " ", Family: nftables.TableFamilyIPv4}
	options = append(options, func(c *netlink.Conn) error { return addTable(c, table.Name) })
	c, err := nftables.New(nftables.AsLasting(), nftables.WithSockOptions(options...))
	if err != nil {
		return nil, nil, fmt.Errorf("add nftables table %s: %w", name, err)
	}
	return c, table, nil
}

// addTable adds the table, or closes c. Package nftables can't set a table's flags.
func addTable(c *netlink.Conn, name string) error {
	const owner = 2 // NFT_TABLE_F_OWNER
	attributes, err := netlink.MarshalAttributes([]netlink.Attribute{
		{Type: unix.NFTA_TABLE_NAME, Data: []byte(name + "\x00")},
		{Type: unix.NFTA_TABLE_FLAGS, Data: binary.BigEndian.AppendUint32(nil, owner)},
	})
	batch := []byte{unix.AF_UNSPEC, unix.NFNETLINK_V0, 0, unix.NFNL_SUBSYS_NFTABLES} // struct nfgenmsg
	if err == nil {
		_, err = c.SendMessages([]netlink.Message{
			{Header: netlink.Header{Type: unix.NFNL_MSG_BATCH_BEGIN, Flags: netlink.Request}, Data: batch},
			{
				Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWTABLE, Flags: netlink.Request | netlink.Acknowledge | netlink.Create},
				Data:   append([]byte{unix.NFPROTO_IPV4, unix.NFNETLINK_V0, 0, 0}, attributes...),
			},
			{Header: netlink.Header{Type: unix.NFNL_MSG_BATCH_END, Flags: netlink.Request}, Data: batch},
		})
	}
	if err == nil {
		_, err = c.Receive()
	}
	if err != nil {
		c.Close()
	}
	return err
}
