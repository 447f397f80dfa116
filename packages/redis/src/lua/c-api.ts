/** The part of Lua's C API that kvd calls, as the WebAssembly module exports it. Pointers are numbers. */

export const NIL = 0;
export const BOOLEAN = 1;
export const LIGHT_USERDATA = 2;
export const NUMBER = 3;
export const STRING = 4;
export const TABLE = 5;
export const FUNCTION = 6;

export const REGISTRY = -10000;
export const GLOBALS = -10002;
export const FIRST_UPVALUE = -10003;

export const GC_COUNT_KIB = 3;

/** The size of `lua_Debug`, and the offsets of the fields that kvd reads. */
export const DEBUG_RECORD = { bytes: 100, what: 12, source: 16, line: 20 } as const;

/**
 * The memory layout of Lua's stack, in 32-bit words. `STATE` has the field offsets of `lua_State`, `VALUE` describes a
 * value on the stack, and `STRING_HEADER` the header before a string's bytes. patches.ts refuses a build of Lua other
 * than the one that these numbers describe.
 */
export const STATE = { top: 2, base: 3 } as const;
export const VALUE = { words: 4, pointer: 0, type: 2 } as const;
export const STRING_HEADER = { words: 4, hash: 2, length: 3 } as const;

type Call<Arity extends number, Args extends number[] = []> = Args['length'] extends Arity
  ? (...args: Args) => number
  : Call<Arity, [...Args, number]>;

type Calls<Arity extends number, Names extends string> = Readonly<Record<Names, Call<Arity>>>;

export type CFunction = (state: number) => number;

export interface CApi
  extends Calls<0, 'emscripten_stack_init' | '__wasm_call_ctors' | 'stackSave' | 'luaL_newstate'>,
    Calls<1, 'malloc' | 'free' | 'stackRestore' | 'lua_gettop' | 'lua_pushnil' | 'lua_error'>,
    Calls<1, 'luaopen_base' | 'luaopen_table' | 'luaopen_string' | 'luaopen_math'>,
    Calls<2, 'setThrew' | 'lua_settop' | 'lua_checkstack' | 'lua_insert' | 'lua_replace' | 'lua_pushvalue'>,
    Calls<2, 'lua_type' | 'lua_typename' | 'lua_isnumber' | 'lua_isstring' | 'lua_objlen' | 'lua_next' | 'lua_concat'>,
    Calls<2, 'lua_tonumber' | 'lua_toboolean' | 'lua_tocfunction' | 'lua_topointer'>,
    Calls<2, 'lua_pushnumber' | 'lua_pushboolean' | 'lua_pushlightuserdata'>,
    Calls<2, 'lua_gettable' | 'lua_settable' | 'lua_rawget' | 'lua_rawset' | 'lua_setmetatable' | 'lua_setfenv'>,
    Calls<2, 'luaL_where' | 'luaL_checknumber' | 'luaL_ref' | 'lua_getmetatable'>,
    Calls<3, 'lua_tolstring' | 'lua_pushlstring' | 'lua_pushcclosure' | 'lua_createtable' | 'lua_call'>,
    Calls<3, 'lua_rawgeti' | 'lua_rawseti' | 'lua_getstack' | 'lua_getinfo' | 'lua_gc'>,
    Calls<3, 'luaL_argerror' | 'luaL_checklstring' | 'luaL_checktype' | 'luaL_unref'>,
    Calls<4, 'lua_pcall' | 'luaL_loadbuffer'> {
  readonly memory: { readonly buffer: ArrayBuffer; grow(pages: number): number };
  readonly __indirect_function_table: {
    get(pointer: number): (...args: number[]) => number;
    set(pointer: number, value: unknown): void;
    grow(count: number): number;
  };
}
