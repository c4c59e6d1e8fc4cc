package erase
