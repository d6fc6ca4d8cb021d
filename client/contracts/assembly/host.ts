// The ledger's functions. The name of this file is the name of the imported module. Use them through wmall.ts.

export declare function response(start: usize, length: i32): i32;
export declare function input(start: usize, length: i32): i32;
export declare function output(start: usize, length: i32): i32;
export declare function fail(start: usize, length: i32): i32;
export declare function caller(start: usize, length: i32): i32;
export declare function owner(start: usize, length: i32): i32;
export declare function address(start: usize, length: i32): i32;
export declare function time(start: usize, length: i32): i32;
export declare function funds(start: usize, length: i32): i32;
export declare function balance(start: usize, length: i32): i32;
export declare function get(start: usize, length: i32): i32;
export declare function set(start: usize, length: i32): i32;
export declare function pay(start: usize, length: i32): i32;
export declare function award(start: usize, length: i32): i32;
export declare function emit(start: usize, length: i32): i32;
