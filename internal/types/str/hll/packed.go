package hll

// SetRegisters replaces all registers of a dense HyperLogLog.
func (h Sketch) SetRegisters(registers *[Registers]uint8) {
	done := packBlocks(h[hllHeader:hllDenseSize], registers)
	pack(h[hllHeader+done*6/8:], registers[done:])
}

// mergePacked raises plain registers to those of the dense form, where three bytes hold four.
func mergePacked(registers, packed []uint8) {
	for ; len(registers) >= 4 && len(packed) >= 3; registers, packed = registers[4:], packed[3:] {
		x := uint32(packed[0]) | uint32(packed[1])<<8 | uint32(packed[2])<<16
		registers[0] = uint8(max(uint32(registers[0]), x&63))
		registers[1] = uint8(max(uint32(registers[1]), x>>6&63))
		registers[2] = uint8(max(uint32(registers[2]), x>>12&63))
		registers[3] = uint8(max(uint32(registers[3]), x>>18))
	}
}

// pack writes plain registers in the dense form.
func pack(packed, registers []uint8) {
	for ; len(registers) >= 4 && len(packed) >= 3; registers, packed = registers[4:], packed[3:] {
		packed[0] = registers[0] | registers[1]<<6
		packed[1] = registers[1]>>2 | registers[2]<<4
		packed[2] = registers[2]>>4 | registers[3]<<2
	}
}
