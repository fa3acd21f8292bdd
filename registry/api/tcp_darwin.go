package api

import (
	"time"

	"golang.org/x/sys/unix"
)

const tcpTimeoutOption, tcpTimeoutUnit = unix.TCP_RXT_CONNDROPTIME, time.Second
