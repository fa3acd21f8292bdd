//go:build !purego

#include "textflag.h"

// As hold_amd64.s.
TEXT ·holdProgram(SB), NOSPLIT|NOFRAME, $0
	MOVD RSP, R19
	SUB $512, R19, R20

	MOVD $15, R0 // PR_SET_NAME
	MOVD 8(R19), R1
	MOVD $167, R8 // prctl
	SVC

	MOVD $-1, R0
	MOVD R0, 8(R20)
	MOVD $2, R0 // SIG_SETMASK
	ADD $8, R20, R1
	MOVD ZR, R2
	MOVD $8, R3
	MOVD $135, R8 // rt_sigprocmask
	SVC

loop:
	ADD $8, R20, R0
	ADD $16, R20, R1
	MOVD ZR, R2
	MOVD $8, R3
	MOVD $137, R8 // rt_sigtimedwait
	SVC
	CMP $2, R0 // SIGINT
	BEQ exit
	CMP $3, R0 // SIGQUIT
	BEQ exit
	CMP $15, R0 // SIGTERM
	BEQ exit
	CMP $17, R0 // SIGCHLD
	BNE loop

reap:
	MOVD $-1, R0
	MOVD ZR, R1
	MOVD $1, R2 // WNOHANG
	MOVD ZR, R3
	MOVD $260, R8 // wait4
	SVC
	CMP $0, R0
	BGT reap
	JMP loop

exit:
	MOVD ZR, R0
	MOVD $94, R8 // exit_group
	SVC
	JMP exit

	WORD $0x7c0de0ed // the end; see codeEnd
	WORD $0x7c0de0ed

DATA ·holdCode+0(SB)/8, $·holdProgram(SB)
GLOBL ·holdCode(SB), NOPTR, $8
