import { testCountedWaits } from './counted-waits.ts';

testCountedWaits('sharded-3');
