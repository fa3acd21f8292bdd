//go:build !purego

#include "textflag.h"

// The process of a pod: as init_amd64.s it is a program of its own. It waits for what
// ends below it, and exits with 0 when it is asked to end.
TEXT ·holdProgram(SB), NOSPLIT|NOFRAME, $0
	MOVQ SP, R12
	LEAQ -512(R12), R15

	MOVQ $15, DI // PR_SET_NAME
	MOVQ 8(R12), SI
	MOVQ $157, AX // prctl
	SYSCALL

	MOVQ $-1, 8(R15)
	MOVQ $2, DI // SIG_SETMASK
	LEAQ 8(R15), SI
	XORL DX, DX
	MOVQ $8, R10
	MOVQ $14, AX // rt_sigprocmask
	SYSCALL

loop:
	LEAQ 8(R15), DI
	LEAQ 16(R15), SI
	XORL DX, DX
	MOVQ $8, R10
	MOVQ $128, AX // rt_sigtimedwait
	SYSCALL
	CMPQ AX, $2 // SIGINT
	JEQ exit
	CMPQ AX, $3 // SIGQUIT
	JEQ exit
	CMPQ AX, $15 // SIGTERM
	JEQ exit
	CMPQ AX, $17 // SIGCHLD
	JNE loop

reap:
	MOVQ $-1, DI
	XORL SI, SI
	MOVQ $1, DX // WNOHANG
	XORL R10, R10
	MOVQ $61, AX // wait4
	SYSCALL
	CMPQ AX, $0
	JGT reap
	JMP loop

exit:
	XORL DI, DI
	MOVQ $231, AX // exit_group
	SYSCALL
	JMP exit

	LONG $0x7c0de0ed // the end; see codeEnd
	LONG $0x7c0de0ed

DATA ·holdCode+0(SB)/8, $·holdProgram(SB)
GLOBL ·holdCode(SB), NOPTR, $8
